-- SPDX-License-Identifier: Apache-2.0
--
-- A daemon's reads and writes. SQLSTATE HF002 makes it connect and register again.
--
-- A daemon gives up a connection after 3 s without a response. Lock waits end before that, or each
-- attempt would leave a waiting backend behind. Statistics of such small tables favour sequential
-- scans, which dead rows make slow, so the planner is told to use the indexes.
--
-- Starting a query costs as much as writing a row, and PERFORM starts one. So the common path uses
-- expressions where it can.

-- Changes with a restart, a failover and a restore, which a pooler hides from its clients.
CREATE FUNCTION holdfast.server_id() RETURNS text LANGUAGE sql STABLE AS $$
  SELECT extract(epoch FROM pg_postmaster_start_time())::text || '/' || 'holdfast.records'::regclass::oid::text
$$;

-- How many standbys a commit waits for.
CREATE FUNCTION holdfast.synchronous_standbys() RETURNS bigint LANGUAGE plpgsql STABLE AS $$
DECLARE
  names text := current_setting('synchronous_standby_names');
BEGIN
  IF names = '' THEN
    RETURN 0;
  END IF;
  RETURN coalesce(substring(names FROM '(?i)^ *(?:ANY|FIRST)? *([0-9]+) *[(]'), '1');
END $$;

-- Makes the transaction's commit wait for the disk. Returns whether it also waits for a standby.
CREATE FUNCTION holdfast.begin_durable(p_required_standbys bigint) RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  standbys bigint := holdfast.synchronous_standbys();
  setting text;
BEGIN
  IF standbys < p_required_standbys THEN
    RAISE EXCEPTION '--replication=acked:% needs that many standbys in synchronous_standby_names',
      p_required_standbys;
  END IF;
  setting := set_config('synchronous_commit', 'on', true);
  -- The daemon must see the warning about a cancelled wait for a standby.
  setting := set_config('client_min_messages', 'warning', true);
  RETURN standbys > 0;
END $$;

-- Compare-and-swap of each record that `results` has as -1; an empty value removes it. Its result becomes
-- the revision of the write, stays -1 if the record has another revision, or is -2 if a transaction in
-- holdfast.assert_held blocks a new owner. It never waits for such a transaction. It waits for other
-- daemons, and cannot deadlock with them: the names are sorted, and all rows are created before any is locked.
CREATE FUNCTION holdfast.write_records(
  p_names bytea[], p_expected bigint[], p_values bytea[], p_now timestamptz, p_keep_ms bigint[],
  p_new_owner bigint[], p_first_owner bigint[], p_last_owner bigint[], p_tokens bigint[], p_leases_ms bigint[],
  INOUT results bigint[]
) LANGUAGE plpgsql AS $$
DECLARE
  n integer := cardinality(p_names);
  drawn bigint[];
  k integer;
  action text;
  redrawn bigint;
  deleted bytea[];
  updated integer[];
BEGIN
  FOR i IN 1 .. n LOOP
    drawn[i] := nextval('holdfast.revisions');
  END LOOP;
  IF 0 = ANY (p_expected) THEN
    FOR k IN
      INSERT INTO holdfast.records
      SELECT p_names[i], drawn[i], p_values[i], p_tokens[p_first_owner[i]:p_last_owner[i]],
        p_leases_ms[p_first_owner[i]:p_last_owner[i]], clock_timestamp(), p_now + p_keep_ms[i] * interval '1 ms'
      FROM generate_series(1, n) i WHERE results[i] = -1 AND p_expected[i] = 0 AND p_values[i] <> ''
      ON CONFLICT DO NOTHING RETURNING array_position(drawn, revision)
    LOOP
      results[k] := drawn[k];
    END LOOP;
  END IF;

  IF -1 = ANY (results) THEN
    FOR k, action IN
      SELECT i, CASE
        WHEN NOT EXISTS (SELECT FROM holdfast.records WHERE name = p_names[i] AND revision = p_expected[i]
                         FOR NO KEY UPDATE) THEN 'conflict'
        WHEN p_values[i] <> '' AND p_new_owner[i] = 0 THEN 'update'
        WHEN EXISTS (SELECT FROM holdfast.records WHERE name = p_names[i] FOR UPDATE SKIP LOCKED)
          THEN CASE WHEN p_values[i] = '' THEN 'delete' ELSE 'update' END
        WHEN p_new_owner[i] = 1 THEN 'pinned'
        ELSE 'update' END
      FROM generate_series(1, n) i WHERE results[i] = -1
    LOOP
      results[k] := CASE action WHEN 'conflict' THEN -1 WHEN 'pinned' THEN -2 ELSE drawn[k] END;
      IF action = 'delete' THEN
        deleted := deleted || p_names[k];
      ELSIF action = 'update' THEN
        updated := updated || k;
      END IF;
    END LOOP;
  END IF;
  IF deleted IS NOT NULL THEN
    DELETE FROM holdfast.records WHERE name = ANY (deleted);
  END IF;
  IF updated IS NOT NULL THEN
    UPDATE holdfast.records
    SET revision = CASE WHEN p_values[i] = '' THEN 0 ELSE drawn[i] END, value = p_values[i],
      tokens = p_tokens[p_first_owner[i]:p_last_owner[i]], leases_ms = p_leases_ms[p_first_owner[i]:p_last_owner[i]],
      written_at = clock_timestamp(), expires_at = p_now + p_keep_ms[i] * interval '1 ms'
    FROM unnest(updated) i WHERE name = p_names[i];
  END IF;

  -- A daemon that has drawn revisions meanwhile may have created and removed one of the new records,
  -- with greater tokens than these.
  IF 0 = ANY (p_expected) AND pg_sequence_last_value('holdfast.revisions') IS DISTINCT FROM drawn[1] + n - 1 THEN
    FOR k, redrawn IN
      UPDATE holdfast.records SET revision = nextval('holdfast.revisions') FROM generate_series(1, n) i
      WHERE results[i] > 0 AND p_expected[i] = 0 AND p_values[i] <> '' AND name = p_names[i]
      RETURNING i, revision
    LOOP
      results[k] := redrawn;
    END LOOP;
  END IF;
END $$;

CREATE FUNCTION holdfast.publish(p_events bytea, p_revision bigint) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO holdfast.inbox (daemon, events, revision)
  SELECT daemon, p_events, p_revision FROM holdfast.sessions WHERE listens_until > now();
END $$;

-- Notifies the other daemons that watch these records or, with p_published, listen for events. NOTIFY
-- holds a server-wide lock until its commit is done, so this transaction must not wait for the disk.
CREATE FUNCTION holdfast.announce(p_daemon bigint, p_names bytea[], p_published boolean) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
  other bigint;
BEGIN
  FOR other IN
    WITH watchers AS (
      INSERT INTO holdfast.inbox (daemon, name)
      SELECT daemon, name FROM holdfast.watches WHERE name = ANY (p_names) AND daemon <> p_daemon
      RETURNING daemon
    )
    SELECT daemon FROM watchers
    UNION
    SELECT daemon FROM holdfast.sessions WHERE p_published AND listens_until > now() AND daemon <> p_daemon
  LOOP
    PERFORM set_config('synchronous_commit', 'off', true), pg_notify('holdfast_' || other, '');
  END LOOP;
END $$;

-- The first transaction of holdfast.exchange. It is durable if p_serial is above p_acked, unless it has writes
-- and refuses them all.
CREATE FUNCTION holdfast.write_batch(
  p_daemon bigint, p_incarnation bigint, p_acked bigint, p_serial bigint, p_required_standbys bigint,
  p_unix_ms bigint, p_knows_audience boolean,
  p_names bytea[], p_expected bigint[], p_values bytea[], p_keep_ms bigint[], p_events bytea[],
  p_new_owner bigint[], p_first_owner bigint[], p_last_owner bigint[], p_tokens bigint[], p_leases_ms bigint[],
  p_confirmed_writes bigint[], p_confirmed_tokens bigint[],
  p_published bytea[], p_watch bytea[], p_unwatch bytea[],
  OUT results bigint[], OUT changed bytea[], OUT refused bytea[], OUT audience boolean, OUT last_join bigint
) LANGUAGE plpgsql
SET lock_timeout = '2s' SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  waits_for_standby boolean;
  setting text;
BEGIN
  SELECT s.last_join, EXISTS (SELECT FROM holdfast.sessions WHERE listens_until > now())
  INTO last_join, audience
  FROM holdfast.state s, holdfast.sessions c
  WHERE s.version = 1 AND s.incarnation = p_incarnation
    AND c.daemon = p_daemon AND c.server = holdfast.server_id();
  IF FOUND AND p_serial > p_acked THEN
    waits_for_standby := holdfast.begin_durable(p_required_standbys);
    UPDATE holdfast.daemons
    SET serial = p_serial, seen_at = now(), synchronous = waits_for_standby,
      revision = pg_sequence_last_value('holdfast.revisions') + cardinality(p_names)
    WHERE id = p_daemon AND serial >= p_acked AND serial < p_serial
      AND revision <= pg_sequence_last_value('holdfast.revisions');
  ELSIF FOUND THEN
    PERFORM FROM holdfast.daemons WHERE id = p_daemon AND serial = p_serial;
  END IF;
  IF NOT FOUND THEN
    RAISE EXCEPTION 'the server has restarted, failed over or been restored, or has dropped this daemon''s registration'
      USING ERRCODE = 'HF002';
  END IF;

  results := array_fill(-1, ARRAY[cardinality(p_names)]);
  IF audience AND NOT p_knows_audience THEN
    -- These lack their watch events. The daemon repeats them.
    FOR i IN 1 .. cardinality(p_names) LOOP
      results[i] := CASE WHEN p_events[i] = '' THEN -3 ELSE -1 END;
    END LOOP;
  END IF;
  IF cardinality(p_names) > 0 THEN
    -- A record expires only when both the server's and the daemon's clock say so.
    results := holdfast.write_records(
      p_names, p_expected, p_values, greatest(clock_timestamp(), to_timestamp(p_unix_ms / 1000.0)), p_keep_ms,
      p_new_owner, p_first_owner, p_last_owner, p_tokens, p_leases_ms, results);
  END IF;
  changed := '{}';
  FOR i IN 1 .. cardinality(p_names) LOOP
    IF results[i] > 0 THEN
      changed := changed || p_names[i];
    ELSE
      refused := refused || p_names[i];
    END IF;
  END LOOP;
  IF refused = p_names THEN
    setting := set_config('synchronous_commit', 'off', true);
  END IF;
  IF cardinality(p_confirmed_tokens) > 0 THEN
    INSERT INTO holdfast.confirmed
    SELECT p_names[i], token FROM unnest(p_confirmed_writes, p_confirmed_tokens) c(i, token) WHERE results[i] > 0
    ON CONFLICT DO NOTHING;
  END IF;
  IF audience THEN
    PERFORM holdfast.publish(p_events[i], results[i])
    FROM (SELECT i FROM generate_series(1, cardinality(p_names)) i
          WHERE results[i] > 0 AND p_events[i] <> '' ORDER BY results[i]) written;
  END IF;
  FOR i IN 1 .. cardinality(p_published) LOOP
    PERFORM holdfast.publish(p_published[i], 0);
  END LOOP;

  IF cardinality(p_unwatch) > 0 THEN
    DELETE FROM holdfast.watches WHERE name = ANY (p_unwatch) AND daemon = p_daemon;
  END IF;
  IF cardinality(p_watch) > 0 THEN
    INSERT INTO holdfast.watches SELECT unnest(p_watch), p_daemon ON CONFLICT DO NOTHING;
  END IF;
END $$;

-- The second transaction of holdfast.exchange: announces what has changed, takes up to p_most entries
-- from the daemon's inbox, and reads the records that they and p_read name.
CREATE FUNCTION holdfast.read_batch(
  p_daemon bigint, p_changed bytea[], p_published boolean, p_read bytea[], p_most bigint,
  OUT notified bytea[], OUT events bytea[], OUT event_revisions bigint[],
  OUT names bytea[], OUT revisions bigint[], OUT contents bytea[], OUT ages_ms bigint[]
) LANGUAGE plpgsql
SET lock_timeout = '2s' SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off AS $$
BEGIN
  IF p_published OR EXISTS (SELECT FROM holdfast.watches WHERE name = ANY (p_changed) AND daemon <> p_daemon) THEN
    PERFORM holdfast.announce(p_daemon, p_changed, p_published);
  END IF;
  IF EXISTS (SELECT FROM holdfast.inbox WHERE daemon = p_daemon) THEN
    WITH taken AS (
      DELETE FROM holdfast.inbox
      WHERE daemon = p_daemon
        AND id = ANY (ARRAY(SELECT id FROM holdfast.inbox WHERE daemon = p_daemon ORDER BY id LIMIT p_most))
      RETURNING *
    )
    SELECT array_agg(t.name) FILTER (WHERE t.name IS NOT NULL),
      array_agg(t.events ORDER BY t.id) FILTER (WHERE t.name IS NULL),
      array_agg(t.revision ORDER BY t.id) FILTER (WHERE t.name IS NULL)
    INTO notified, events, event_revisions FROM taken t;
  END IF;
  IF cardinality(p_read || notified) > 0 THEN
    SELECT array_agg(name), array_agg(revision), array_agg(value), array_agg(holdfast.age_ms(written_at))
    INTO names, revisions, contents, ages_ms
    FROM holdfast.records WHERE name = ANY (p_read || notified) AND revision <> 0;
  END IF;
END $$;

CREATE FUNCTION holdfast.age_ms(p_since timestamptz) RETURNS bigint LANGUAGE sql AS $$
  SELECT (date_part('epoch', clock_timestamp() - p_since) * 1000)::bigint
$$;

-- One round trip of a daemon. It is a single statement, so it holds no lock while it waits for the
-- network, and it needs no session state, so it works through a pooler. A watch is committed before
-- its record is read, and a write before its watchers are looked up, so no change is missed.
CREATE PROCEDURE holdfast.exchange(
  p_daemon bigint, p_incarnation bigint, p_acked bigint, p_serial bigint, p_required_standbys bigint,
  p_unix_ms bigint, p_knows_audience boolean,
  p_names bytea[], p_expected bigint[], p_values bytea[], p_keep_ms bigint[], p_events bytea[],
  p_new_owner bigint[], p_first_owner bigint[], p_last_owner bigint[], p_tokens bigint[], p_leases_ms bigint[],
  p_confirmed_writes bigint[], p_confirmed_tokens bigint[],
  p_published bytea[], p_watch bytea[], p_unwatch bytea[], p_read bytea[], p_most bigint,
  INOUT results bigint[], INOUT audience boolean, INOUT last_join bigint, INOUT synchronous boolean,
  INOUT notified bytea[], INOUT events bytea[], INOUT event_revisions bigint[],
  INOUT names bytea[], INOUT revisions bigint[], INOUT contents bytea[], INOUT ages_ms bigint[]
) LANGUAGE plpgsql AS $$
DECLARE
  written record;
  fetched record;
BEGIN
  IF current_setting('transaction_isolation') <> 'read committed' THEN
    COMMIT;
    SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
  END IF;
  written := holdfast.write_batch(
    p_daemon, p_incarnation, p_acked, p_serial, p_required_standbys, p_unix_ms, p_knows_audience, p_names,
    p_expected, p_values, p_keep_ms, p_events, p_new_owner, p_first_owner, p_last_owner, p_tokens,
    p_leases_ms, p_confirmed_writes, p_confirmed_tokens, p_published, p_watch, p_unwatch);
  COMMIT AND CHAIN;

  results := written.results;
  audience := written.audience;
  last_join := written.last_join;
  synchronous := holdfast.synchronous_standbys() > 0;
  fetched := holdfast.read_batch(
    p_daemon, written.changed, audience AND cardinality(written.changed || p_published) > 0,
    p_read || written.refused, p_most);
  notified := fetched.notified;
  events := fetched.events;
  event_revisions := fetched.event_revisions;
  names := fetched.names;
  revisions := fetched.revisions;
  contents := fetched.contents;
  ages_ms := fetched.ages_ms;
END $$;
