-- SPDX-License-Identifier: Apache-2.0
--
-- The server's part of the roster (src/store/roster.h), which ends the grace period after a switchover to an asynchronous
-- standby. The log is replayed in order, so a roster is only a number: the revision of the last join.
--
-- Its state is a record, because a new table would need new grants. The fields are:
--   seats            for each keeper, its term and when that began, by the server's clock and by its own
--   seen, confirmed  the last join that a keeper has read, and that a member has confirmed
--   standby_at       when a keeper last saw a standby
--   keepers          those that have reported since a promotion; missing if the roster may not end the grace period
--   protects, protected_ms, protected_until
--                    the promotion's revision, and the length and the end of its full grace period
--
-- Daemons older than 0.5.0 have odd ids. They know no roster, so holdfast.register admits them instead.

-- Without the seats that have expired by the server's clock and, unless it is NULL, by the caller's.
CREATE OR REPLACE FUNCTION holdfast.read_daemon_roster(p_unix_ms bigint) RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
  roster jsonb := coalesce((SELECT convert_from(value, 'UTF8')::jsonb FROM holdfast.records
    WHERE name = '!roster'::bytea || decode('00', 'hex') || 'state'::bytea), '{}');
BEGIN
  RETURN roster || (
    SELECT jsonb_build_object('seats', coalesce(jsonb_object_agg(key, value), '{}'), 'live', count(*),
      'taken', (SELECT count(*) FROM jsonb_each(roster -> 'seats')))
    FROM jsonb_each(roster -> 'seats')
    WHERE least(holdfast.age_ms('epoch') - (value ->> 1)::bigint, abs(p_unix_ms - (value ->> 2)::bigint)) < (value ->> 0)::bigint);
END $$;

-- The caller has locked holdfast.state since before it read the roster.
CREATE OR REPLACE FUNCTION holdfast.write_daemon_roster(p_roster jsonb) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO holdfast.records
  VALUES ('!roster'::bytea || decode('00', 'hex') || 'state'::bytea, 1,
    convert_to((p_roster - 'live' - 'taken')::text, 'UTF8'), '{}', '{}', now(), 'infinity')
  ON CONFLICT (name) DO UPDATE SET value = excluded.value;
END $$;

-- Asks the keepers to confirm the join at p_joined. With p_waits they get a moment, and an older daemon fails without a confirmation.
CREATE OR REPLACE PROCEDURE holdfast.await_daemon_roster(p_daemon bigint, p_joined bigint, p_waits boolean) LANGUAGE plpgsql AS $$
DECLARE
  roster jsonb := holdfast.read_daemon_roster(NULL);
BEGIN
  PERFORM holdfast.notify(keeper::bigint) FROM jsonb_object_keys(roster -> 'seats') keeper;
  COMMIT AND CHAIN;
  SET LOCAL search_path = pg_catalog, pg_temp;
  FOR i IN 1 .. 30 LOOP
    IF NOT p_waits OR (roster ->> 'live')::integer < 2 OR (roster ->> 'confirmed')::bigint >= p_joined THEN
      RETURN;
    END IF;
    PERFORM pg_sleep(0.01);
    roster := holdfast.read_daemon_roster(NULL);
  END LOOP;
  IF p_daemon % 2 = 1 THEN
    RAISE EXCEPTION 'this daemon is new, and no other daemon has confirmed it yet';
  END IF;
END $$;

-- Carries out a Roster::Request. p_term_ms is 0 unless the daemon wants a seat. p_lost is the incarnation for which it
-- reports as a keeper, or 0. With `busy`, nothing has changed, because waiting for a lock would delay renewals.
CREATE OR REPLACE PROCEDURE holdfast.sync_daemon_roster(
  p_daemon bigint, p_incarnation bigint, p_acked bigint, p_unix_ms bigint, p_term_ms bigint, p_confirms bigint, p_lost bigint,
  INOUT last_join bigint, INOUT confirmed bigint, INOUT seats bigint, INOUT keeps boolean, INOUT in_grace boolean,
  INOUT busy boolean, INOUT protects bigint, INOUT protected_ms bigint, INOUT awaited text
) LANGUAGE plpgsql AS $$
DECLARE
  s holdfast.state;
  my_join bigint;
  roster jsonb;
  found_roster jsonb;
  standby_at bigint;
BEGIN
  CALL holdfast.begin_pooled();
  SET LOCAL synchronous_commit = local;
  roster := holdfast.read_daemon_roster(p_unix_ms);
  in_grace := holdfast.in_grace();
  -- Seats only delay new daemons if there is no asynchronous standby, or an older daemon runs. They outlast a standby by
  -- an hour, because a switchover often follows its return at once.
  BEGIN
    standby_at := coalesce((SELECT holdfast.age_ms('epoch') FROM pg_stat_get_wal_senders() w, pg_stat_get_activity(w.pid) a
      WHERE a.datid IS NULL AND a.application_name NOT IN ('pg_basebackup', 'pg_receivewal') LIMIT 1),
      (roster ->> 'standby_at')::bigint, 0);
    keeps := p_term_ms > 0 AND NOT in_grace AND holdfast.synchronous_standbys() = 0
      AND (roster -> 'seats' ? p_daemon::text OR (roster ->> 'live')::integer < 3)
      AND holdfast.age_ms('epoch') < standby_at + 3600000
      AND NOT EXISTS (SELECT FROM holdfast.daemons WHERE id % 2 = 1 AND joined <> 0);
  EXCEPTION WHEN insufficient_privilege OR undefined_function OR feature_not_supported THEN
    keeps := false;
  END;
  IF keeps OR (in_grace AND roster ? 'keepers')
      OR ((roster ->> 'live')::integer >= 2 AND p_confirms > (roster ->> 'confirmed')::bigint) THEN
    busy := NOT EXISTS (SELECT FROM holdfast.state FOR UPDATE SKIP LOCKED);
  END IF;

  SELECT * INTO s FROM holdfast.state WHERE incarnation = p_incarnation AND server = holdfast.server_id();
  SELECT joined INTO my_join FROM holdfast.daemons WHERE id = p_daemon AND joined <> 0 AND serial >= p_acked
    AND EXISTS (SELECT FROM holdfast.sessions WHERE daemon = p_daemon AND server = s.server);
  IF NOT FOUND THEN
    PERFORM holdfast.raise_unregistered();
  END IF;
  -- Read after the state, so that any seat which it lacks is taken with knowledge of that join.
  roster := holdfast.read_daemon_roster(p_unix_ms);
  last_join := s.last_join;
  seats := roster ->> 'live';
  confirmed := CASE WHEN seats < 2 THEN last_join ELSE (roster ->> 'confirmed')::bigint END;
  -- A keeper that has not seen this daemon may be its dead predecessor.
  keeps := keeps AND NOT busy
    AND (seats = 0 OR roster -> 'seats' ? p_daemon::text OR (seats < 3 AND (roster ->> 'seen')::bigint >= my_join));

  IF NOT busy THEN
    found_roster := roster;
    confirmed := greatest(confirmed, p_confirms);
    roster := roster || jsonb_build_object('confirmed', confirmed);
    IF keeps THEN
      roster := jsonb_set(roster || jsonb_build_object('seen', last_join, 'standby_at', standby_at), ARRAY['seats', p_daemon::text],
        jsonb_build_array(p_term_ms, holdfast.age_ms('epoch'), p_unix_ms));
    END IF;
    IF p_lost = s.parent AND NOT roster -> 'keepers' @> to_jsonb(p_daemon) THEN
      roster := jsonb_insert(roster, '{keepers,0}', to_jsonb(p_daemon));
    END IF;
    IF roster <> found_roster THEN
      PERFORM holdfast.write_daemon_roster(roster);
    END IF;
    IF s.awaited = '{0}' AND jsonb_array_length(roster -> 'keepers') >= 2 THEN
      UPDATE holdfast.state SET awaited = '{}';
      DELETE FROM holdfast.records WHERE name = holdfast.grace_name() AND revision = s.incarnation;
      CALL holdfast.begin_pooled();
      PERFORM holdfast.notify_watchers(0, ARRAY[holdfast.grace_name()]);
    END IF;
  END IF;

  protects := roster ->> 'protects';
  protected_ms := least((roster ->> 'protected_ms')::bigint,
    (roster ->> 'protected_until')::bigint - least(holdfast.age_ms('epoch'), p_unix_ms));
  SELECT format('daemon %s, which was last seen at %s', id, date_trunc('second', seen_at)) INTO awaited
  FROM holdfast.daemons WHERE in_grace AND id = ANY (s.awaited) ORDER BY id LIMIT 1;
END $$;

-- They run with the caller's rights to the tables, so an upgrade needs no further grant.
GRANT EXECUTE ON ROUTINE holdfast.read_daemon_roster, holdfast.write_daemon_roster, holdfast.await_daemon_roster,
  holdfast.sync_daemon_roster TO PUBLIC;
