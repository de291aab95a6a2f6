-- SPDX-License-Identifier: Apache-2.0
--
-- How daemons join and leave, and when a grace period begins and ends.
-- docs/internals/store-internals.md has the reasons for these rules.

-- Where the data is. A server that does not say counts as another one after each restart.
CREATE OR REPLACE FUNCTION holdfast.identify(OUT storage text, OUT timeline bigint) LANGUAGE plpgsql AS $$
BEGIN
  storage := concat_ws('/', (pg_control_system()).system_identifier,
    (SELECT oid FROM pg_database WHERE datname = current_database()), 'holdfast.records'::regclass::oid);
  timeline := ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::bigint;
EXCEPTION WHEN insufficient_privilege OR undefined_function OR feature_not_supported
  OR object_not_in_prerequisite_state THEN
  storage := holdfast.server_id();
  timeline := 0;
END $$;

-- Moves the revisions past all that a lost history can have used: to 256 for each millisecond since
-- 2024, and past p_seen and what the daemons have stored if the clock is behind.
CREATE OR REPLACE FUNCTION holdfast.raise_revisions(p_seen bigint) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  seen bigint;
  reached bigint;
BEGIN
  -- A daemon draws revisions only while it has locked its row, so setval undoes no nextval.
  SELECT greatest(p_seen, max(revision)) INTO seen FROM (SELECT revision FROM holdfast.daemons FOR UPDATE) d;
  SELECT last_value INTO reached FROM holdfast.revisions;
  PERFORM setval('holdfast.revisions', greatest(reached, holdfast.age_ms('2024-01-01 00:00+00') * 256,
    CASE WHEN seen > reached THEN seen + 1000000 END));
END $$;

-- As GraceRecordName() in record_service.h.
CREATE OR REPLACE FUNCTION holdfast.grace_name() RETURNS bytea LANGUAGE sql STABLE AS $$
  SELECT '!grace'::bytea || decode('00', 'hex') || 'store'::bytea
$$;

CREATE OR REPLACE FUNCTION holdfast.in_grace() RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  RETURN EXISTS (SELECT FROM holdfast.records WHERE name = holdfast.grace_name() AND revision <> 0);
END $$;

-- Writes the record that stops all daemons from granting for the longest lease of any of them.
CREATE OR REPLACE FUNCTION holdfast.begin_grace(p_revision bigint, p_max_lease_ms bigint) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
  length_ms bigint := greatest(p_max_lease_ms, (SELECT max(max_lease_ms) FROM holdfast.daemons),
    (SELECT convert_from(value, 'UTF8')::bigint FROM holdfast.records
     WHERE name = holdfast.grace_name() AND revision <> 0));
BEGIN
  DELETE FROM holdfast.confirmed;
  DELETE FROM holdfast.records WHERE name = holdfast.grace_name();
  -- Daemons remove it by their monotonic clocks.
  INSERT INTO holdfast.records
  VALUES (holdfast.grace_name(), p_revision, convert_to(length_ms::text, 'UTF8'), '{}', '{}', now(), 'infinity');
END $$;

-- Registers a daemon's new connection. The arguments from p_incarnation to p_recent are what the daemon
-- remembers, or 0. `intact` says that the server has all of it. With `must_wait`, the daemon gives the
-- others time to see it before it grants.
CREATE OR REPLACE PROCEDURE holdfast.register(
  p_daemon bigint, p_serial bigint, p_max_lease_ms bigint, p_required_standbys bigint,
  p_incarnation bigint, p_timeline bigint, p_acked bigint, p_joined bigint, p_last_join bigint,
  p_revision bigint, p_synchronous boolean, p_recent boolean,
  INOUT incarnation bigint, INOUT timeline bigint,
  INOUT joined bigint, INOUT last_join bigint,
  INOUT synchronous boolean, INOUT intact boolean,
  INOUT must_wait boolean
) LANGUAGE plpgsql AS $$
DECLARE
  s holdfast.state;
  me holdfast.daemons;
  here record;
  moved boolean;
  roster jsonb;
  found_incarnation bigint;
  is_older boolean := p_daemon % 2 = 1;
  length_ms bigint;
BEGIN
  COMMIT;
  SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
  SET LOCAL lock_timeout = '2s';
  SET LOCAL search_path = pg_catalog, pg_temp;
  PERFORM holdfast.begin_durable(p_required_standbys);
  SELECT * INTO STRICT s FROM holdfast.state FOR UPDATE;
  -- Waits for a transaction of the daemon's previous connection.
  SELECT * INTO me FROM holdfast.daemons WHERE id = p_daemon FOR UPDATE;
  IF me.serial >= p_serial THEN
    RAISE EXCEPTION 'the daemon has a newer connection';
  END IF;
  here := holdfast.identify();
  moved := (s.storage, s.timeline) IS DISTINCT FROM (here.storage, here.timeline);
  IF NOT moved AND s.timeline < p_timeline AND s.incarnation < p_incarnation THEN
    RAISE EXCEPTION 'this is a former primary: it is on timeline %, and this daemon has used timeline %. '
      'Make it a standby; if it was restored on purpose, restart the daemons', s.timeline, p_timeline;
  END IF;
  IF moved OR s.server <> holdfast.server_id() THEN
    PERFORM holdfast.raise_revisions(greatest(p_revision, p_last_join));
  ELSIF p_incarnation = 0
      AND (SELECT max(revision) FROM holdfast.daemons) <= pg_sequence_last_value('holdfast.revisions')
      AND EXISTS (SELECT FROM holdfast.daemons d JOIN pg_stat_activity a ON a.backend_xid = d.xmax
        WHERE a.query ~ '^CALL .*[.]write_batch' AND a.query_start < clock_timestamp() - interval '400 ms') THEN
    -- A running daemon has just checked the sequence, and its commit is slow. Waiting for its row with the
    -- other rows locked would delay renewals, and would mostly time out.
    NULL;
  ELSIF NOT coalesce(me.revision <= pg_sequence_last_value('holdfast.revisions'), false) THEN
    -- A new daemon cannot tell whether the data was restored into the same tables. The rollback keeps the
    -- sequence's new value and unlocks the other daemons' rows, so their renewals do not wait for this commit.
    BEGIN
      PERFORM holdfast.raise_revisions(greatest(p_revision, p_last_join));
      RAISE SQLSTATE 'HF003';
    EXCEPTION WHEN SQLSTATE 'HF003' THEN
      NULL;
    END;
  END IF;

  roster := holdfast.read_daemon_roster(NULL);
  found_incarnation := s.incarnation;
  IF moved THEN
    roster := roster - 'keepers';
    s.parent := CASE WHEN s.storage = here.storage AND NOT holdfast.in_grace() THEN s.incarnation END;
    s.parent_last_join := s.last_join;
    s.awaited := ARRAY(SELECT id FROM holdfast.daemons d WHERE d.joined <> 0);
    s.incarnation := nextval('holdfast.revisions');
    -- No grace period on first use, or if the operator promotes only synchronous standbys.
    IF s.storage IS NOT NULL AND (s.parent IS NULL OR p_required_standbys = 0
        OR EXISTS (SELECT FROM holdfast.daemons d WHERE d.joined <> 0 AND required_standbys = 0)) THEN
      PERFORM holdfast.begin_grace(s.incarnation, p_max_lease_ms);
      IF s.parent IS NOT NULL AND (roster ->> 'taken')::integer >= 2
          AND (SELECT bool_and(id % 2 = 0) AND NOT bool_and(d.synchronous) FROM holdfast.daemons d WHERE d.joined <> 0) THEN
        SELECT convert_from(value, 'UTF8') INTO length_ms FROM holdfast.records WHERE name = holdfast.grace_name();
        roster := roster || jsonb_build_object('keepers', '[]'::jsonb, 'protects', s.incarnation,
          'protected_ms', length_ms, 'protected_until', holdfast.age_ms('epoch') + length_ms);
      END IF;
    END IF;
  END IF;

  -- A missing row proves nothing: it may have lacked the daemon's last writes when it was removed.
  intact := p_incarnation = 0 OR (
    coalesce(me.serial >= p_acked, false) AND (p_incarnation = s.incarnation
      OR (p_incarnation IS NOT DISTINCT FROM s.parent AND p_last_join <= s.parent_last_join
        AND (p_synchronous OR (roster ? 'keepers' AND NOT is_older)))));
  IF p_incarnation <> s.incarnation AND p_daemon = ANY (s.awaited) AND roster ? 'keepers' AND NOT (intact AND p_synchronous) THEN
    s.awaited := array_remove(s.awaited, 0::bigint) || 0::bigint;  -- stands for two keepers
  END IF;
  IF (is_older OR NOT intact) AND holdfast.in_grace() THEN
    roster := roster - 'keepers';
  END IF;
  IF intact AND s.parent IS NOT NULL AND p_daemon = ANY (s.awaited) THEN
    s.awaited := array_remove(s.awaited, p_daemon);
    IF cardinality(s.awaited) = 0 THEN
      DELETE FROM holdfast.records WHERE name = holdfast.grace_name() AND revision = s.incarnation;
    END IF;
  ELSIF NOT intact AND p_recent
      AND NOT (holdfast.in_grace() AND s.parent IS NULL AND s.incarnation > p_incarnation) THEN
    -- Locks may be lost, and no full grace period covers them. Every daemon has to register again.
    PERFORM holdfast.raise_revisions(greatest(p_revision, p_last_join));
    s.parent := NULL;
    s.incarnation := nextval('holdfast.revisions');
    PERFORM holdfast.begin_grace(s.incarnation, p_max_lease_ms);
    roster := roster - '{keepers,protects,protected_ms,protected_until}'::text[];
  END IF;
  IF is_older AND (roster ->> 'protected_until')::bigint > holdfast.age_ms('epoch') AND NOT holdfast.in_grace() THEN
    RAISE EXCEPTION 'the server was promoted less than --max-lease ago, and a daemon older than 0.5.0 has to wait that long';
  END IF;
  -- Seats are left alone otherwise, because this call knows only one clock.
  IF roster ? 'confirmed' AND (s.incarnation <> found_incarnation OR holdfast.in_grace()) THEN
    PERFORM holdfast.write_daemon_roster(roster - 'seats');
  END IF;

  me.joined := coalesce(me.joined, 0);
  must_wait := me.joined = 0 AND p_required_standbys = 0
    AND EXISTS (SELECT FROM holdfast.daemons d WHERE d.joined <> 0 AND d.synchronous);
  IF me.joined = 0 THEN
    me.joined := nextval('holdfast.revisions');
    s.last_join := me.joined;
  END IF;
  synchronous := holdfast.synchronous_standbys() > 0;
  INSERT INTO holdfast.daemons
  VALUES (p_daemon, me.joined, p_serial, pg_sequence_last_value('holdfast.revisions'), p_max_lease_ms,
    p_required_standbys, synchronous, now())
  ON CONFLICT (id) DO UPDATE
  SET joined = excluded.joined, serial = p_serial, revision = excluded.revision,
    synchronous = excluded.synchronous, seen_at = now();
  UPDATE holdfast.state
  SET incarnation = s.incarnation, storage = here.storage, timeline = here.timeline,
    server = holdfast.server_id(), last_join = s.last_join, parent = s.parent,
    parent_last_join = s.parent_last_join, awaited = CASE WHEN s.parent IS NOT NULL THEN s.awaited END;
  DELETE FROM holdfast.watches WHERE daemon = p_daemon;
  DELETE FROM holdfast.inbox WHERE daemon = p_daemon;
  INSERT INTO holdfast.sessions (daemon, server) VALUES (p_daemon, holdfast.server_id())
  ON CONFLICT (daemon) DO UPDATE SET server = excluded.server, listens_until = NULL;
  COMMIT AND CHAIN;
  SET LOCAL search_path = pg_catalog, pg_temp;

  IF s.parent IS NOT NULL AND cardinality(s.awaited) = 0 THEN
    PERFORM holdfast.notify_watchers(p_daemon, ARRAY[holdfast.grace_name()]);
  END IF;
  IF (roster ->> 'taken')::integer > 0 THEN
    -- Once the daemon has served, resumes may be waiting for the connection.
    CALL holdfast.await_daemon_roster(p_daemon, me.joined, is_older OR p_incarnation = 0);
  END IF;
  incarnation := s.incarnation;
  timeline := here.timeline;
  joined := me.joined;
  last_join := s.last_join;
END $$;

-- Removes a daemon that stops, unless a pooler has moved it to a server that must still hear from it.
CREATE OR REPLACE PROCEDURE holdfast.leave(p_daemon bigint, p_incarnation bigint, p_acked bigint)
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
  DELETE FROM holdfast.daemons
  WHERE id = p_daemon AND serial >= p_acked
    AND EXISTS (SELECT FROM holdfast.state WHERE incarnation = p_incarnation AND server = holdfast.server_id());
  UPDATE holdfast.records
  SET value = convert_to((convert_from(value, 'UTF8')::jsonb #- ARRAY['seats', p_daemon::text])::text, 'UTF8')
  WHERE name = '!roster'::bytea || decode('00', 'hex') || 'state'::bytea;
$$;

-- Removes up to 5,000 expired records and the sessions of daemons that have been silent for 20 s, unless another
-- daemon has just done so. Returns true if there may be more. A silent daemon's serial stays for as long as its locks
-- can be valid, so that it can return without a grace period.
CREATE OR REPLACE FUNCTION holdfast.sweep(p_unix_ms bigint) RETURNS boolean
LANGUAGE plpgsql SET lock_timeout = '2s' SET jit = off SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  earlier timestamptz := least(now(), to_timestamp(p_unix_ms / 1000.0));
  expired bytea[];
  forgotten bigint;
  is_protected boolean;
BEGIN
  -- A pooler may have sent this call to a promoted server on which no daemon has registered yet.
  PERFORM FROM holdfast.state
  WHERE swept_at NOT BETWEEN now() - interval '4 s' AND now() + interval '4 s' AND server = holdfast.server_id()
  FOR UPDATE SKIP LOCKED;
  IF NOT FOUND THEN
    RETURN false;
  END IF;
  -- Whatever a crash brings back is removed again.
  PERFORM set_config('synchronous_commit', 'off', true);
  is_protected := to_timestamp((holdfast.read_daemon_roster(NULL) ->> 'protected_until')::bigint / 1000.0) > earlier;
  expired := ARRAY(SELECT name FROM holdfast.records WHERE expires_at < earlier - interval '1 s' AND is_protected IS NOT TRUE
    LIMIT 5000 FOR UPDATE SKIP LOCKED);
  DELETE FROM holdfast.records WHERE name = ANY (expired);
  PERFORM holdfast.notify_watchers(0, expired);

  WITH silent AS (
    UPDATE holdfast.daemons d SET joined = 0
    FROM (SELECT id, joined FROM holdfast.daemons
          WHERE joined <> 0 AND seen_at < now() - interval '20 s' FOR UPDATE SKIP LOCKED) was
    WHERE d.id = was.id RETURNING was.joined
  )
  SELECT max(joined) INTO forgotten FROM silent;
  -- After a long outage all daemons look silent, and a grace period may be waiting for them.
  DELETE FROM holdfast.daemons WHERE NOT holdfast.in_grace() AND id IN (
    SELECT id FROM holdfast.daemons
    WHERE joined = 0 AND seen_at < now() - interval '30 s' - max_lease_ms * interval '1 ms' FOR UPDATE SKIP LOCKED);
  DELETE FROM holdfast.sessions x WHERE NOT EXISTS (SELECT FROM holdfast.daemons WHERE id = x.daemon AND joined <> 0);
  DELETE FROM holdfast.watches x WHERE NOT EXISTS (SELECT FROM holdfast.sessions WHERE daemon = x.daemon);
  DELETE FROM holdfast.inbox x WHERE NOT EXISTS (SELECT FROM holdfast.sessions WHERE daemon = x.daemon);
  DELETE FROM holdfast.confirmed WHERE NOT holdfast.in_grace();
  UPDATE holdfast.state
  SET last_forgotten = greatest(last_forgotten, forgotten),
    swept_at = CASE WHEN cardinality(expired) < 5000 THEN now() ELSE swept_at END;
  RETURN cardinality(expired) = 5000;
END $$;
