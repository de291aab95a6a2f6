-- SPDX-License-Identifier: Apache-2.0
--
-- A daemon's round trips: write_batch and read_batch. Each is a single statement, so it holds no lock
-- while it waits for the network, and needs no session state, so it works through a pooler. A watch is
-- committed before its record is read, and a write before its watchers are looked up, so no change is missed.
--
-- Each argument and expression is set up anew in every transaction, and starting a query costs as much
-- as writing two rows. So the common path has few of them, and avoids PERFORM, which starts a query.
--
-- Each write_batch updates the daemon's row. While a backup keeps the old versions, a lookup by id reads them
-- all. So a direct connection keeps the row's address in the setting holdfast_daemon.ctid, and tries that first.

-- Changes with a restart, a failover and a restore, which a pooler hides from its clients.
CREATE OR REPLACE FUNCTION holdfast.server_id() RETURNS text LANGUAGE sql STABLE AS $$
  SELECT extract(epoch FROM pg_postmaster_start_time())::text || '/' || 'holdfast.records'::regclass::oid::text
$$;

-- It is also called without a fixed search_path, so all types match a built-in function or operator exactly.
CREATE OR REPLACE FUNCTION holdfast.age_ms(p_since timestamptz) RETURNS bigint LANGUAGE sql AS $$
  SELECT (date_part('epoch'::text, clock_timestamp() - p_since) * 1000::float8)::bigint
$$;

-- Applies the settings for batches: once for a direct connection, and for each transaction behind a pooler.
-- A daemon gives up a connection after 3 s of silence at the earliest. Lock waits end before that, or each
-- attempt would leave a waiting backend behind. Statistics of such small tables favour sequential
-- scans, which dead rows make slow, so the planner is told to use the indexes.
CREATE OR REPLACE FUNCTION holdfast.configure(p_local boolean) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  -- Otherwise another role's function in `public` can be a better match than a built-in one.
  PERFORM pg_catalog.set_config('search_path', 'pg_catalog, pg_temp', p_local);
  PERFORM set_config('lock_timeout', '2s', p_local), set_config('jit', 'off', p_local),
    set_config('plan_cache_mode', 'force_generic_plan', p_local),
    set_config('enable_seqscan', 'off', p_local), set_config('enable_bitmapscan', 'off', p_local),
    set_config('enable_hashjoin', 'off', p_local), set_config('enable_mergejoin', 'off', p_local);
END $$;

-- Begins a transaction with those settings on a connection whose session does not have them.
CREATE OR REPLACE PROCEDURE holdfast.begin_pooled() LANGUAGE plpgsql AS $$
BEGIN
  COMMIT;
  SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
  PERFORM holdfast.configure(true);
END $$;

CREATE OR REPLACE FUNCTION holdfast.raise_unregistered() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  -- This SQLSTATE makes the daemon connect and register again.
  RAISE EXCEPTION 'the server has restarted, failed over or been restored, or has dropped this daemon''s registration'
    USING ERRCODE = 'HF002';
END $$;

-- How many standbys a commit waits for.
CREATE OR REPLACE FUNCTION holdfast.synchronous_standbys() RETURNS bigint LANGUAGE plpgsql STABLE AS $$
DECLARE
  names text := current_setting('synchronous_standby_names');
BEGIN
  IF names = '' THEN
    RETURN 0;
  END IF;
  RETURN coalesce(substring(names FROM '(?i)^ *(?:ANY|FIRST)? *([0-9]+) *[(]'), '1');
END $$;

-- Makes the transaction's commit wait for the disk. Returns whether it also waits for a standby.
CREATE OR REPLACE FUNCTION holdfast.begin_durable(p_required_standbys bigint) RETURNS boolean LANGUAGE plpgsql AS $$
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

-- Commits the writes durably, unless it refuses them all, and then tells the other daemons. The arguments
-- from p_names to p_leases_ms and `results` are those of holdfast.write_records. p_events has the watch
-- events of each write, or is empty. For each of p_tokens that its holder has confirmed, p_confirmed has the
-- number of the write. `records` are those of the refused writes, as holdfast.read_records returns them.
-- After the events of all writes, p_events may have for each write the heartbeat names of the watchers
-- that need no notification.
CREATE OR REPLACE PROCEDURE holdfast.write_batch(
  p_daemon bigint, p_incarnation bigint, p_acked bigint, p_serial bigint, p_pooled boolean,
  p_required_standbys bigint, p_unix_ms bigint, p_knows_audience boolean,
  p_names bytea[], p_expected bigint[], p_values bytea[], p_keep_ms bigint[], p_new_owner bigint[],
  p_first_owner bigint[], p_tokens bigint[], p_leases_ms bigint[], p_events bytea[], p_confirmed bigint[],
  INOUT results bigint[], INOUT records bytea[], INOUT audience boolean, INOUT last_join bigint,
  INOUT synchronous boolean
) LANGUAGE plpgsql AS $$
DECLARE
  changed bytea[];
  refused bytea[];
  last_entry bigint;
  watcher record;
  setting text;
  delivered boolean;  -- to some inbox, maybe by another daemon
BEGIN
  IF p_pooled THEN
    CALL holdfast.begin_pooled();
  END IF;
  synchronous := holdfast.begin_durable(p_required_standbys);
  UPDATE holdfast.daemons
  SET serial = p_serial, seen_at = now(), synchronous = write_batch.synchronous,
    revision = pg_sequence_last_value('holdfast.revisions') + cardinality(p_names)
  WHERE ctid = coalesce(
      (SELECT ctid FROM holdfast.daemons WHERE ctid = nullif(current_setting('holdfast_daemon.ctid', true), '')::tid AND id = p_daemon),
      (SELECT ctid FROM holdfast.daemons WHERE id = p_daemon))
    AND joined <> 0 AND serial >= p_acked AND serial < p_serial
    AND revision <= pg_sequence_last_value('holdfast.revisions')
    AND EXISTS (SELECT FROM holdfast.sessions WHERE daemon = p_daemon AND server = holdfast.server_id())
  RETURNING (SELECT s.last_join FROM holdfast.state s WHERE version = 1 AND incarnation = p_incarnation),
    EXISTS (SELECT FROM holdfast.sessions WHERE listens_until > now()),
    CASE WHEN NOT p_pooled THEN set_config('holdfast_daemon.ctid', ctid::text, false) END
  INTO last_join, audience, setting;
  IF last_join IS NULL THEN
    PERFORM holdfast.raise_unregistered();
  END IF;

  results := array_fill(-1, ARRAY[cardinality(p_names)]);
  IF audience AND NOT p_knows_audience THEN
    -- These lack their watch events. The daemon repeats them.
    FOR i IN 1 .. cardinality(p_names) LOOP
      results[i] := CASE WHEN p_events[i] <> '' THEN -1 ELSE -3 END;
    END LOOP;
  END IF;
  -- A record expires only when both the server's and the daemon's clock say so.
  results := holdfast.write_records(
    p_daemon, greatest(clock_timestamp(), to_timestamp(p_unix_ms / 1000.0)), p_names, p_expected, p_values,
    p_keep_ms, p_new_owner, p_first_owner, p_tokens, p_leases_ms, results);
  changed := p_names;
  IF 0 > ANY (results) THEN
    changed := '{}';
    FOR i IN 1 .. cardinality(p_names) LOOP
      IF results[i] > 0 THEN
        changed := changed || p_names[i];
      ELSE
        refused := refused || p_names[i];
      END IF;
    END LOOP;
    records := holdfast.read_records(refused);
    IF changed = '{}' THEN
      SET LOCAL synchronous_commit = off;
      RETURN;
    END IF;
  END IF;
  IF p_confirmed <> '{}' THEN
    INSERT INTO holdfast.confirmed
    SELECT p_names[i], token FROM unnest(p_confirmed, p_tokens) c(i, token) WHERE results[i] > 0
    ON CONFLICT DO NOTHING;
  END IF;
  IF audience THEN
    last_entry := pg_sequence_last_value('holdfast.inbox_ids');
    PERFORM holdfast.publish(p_events[i], results[i])
    FROM (SELECT i FROM generate_subscripts(p_events, 1) i
          WHERE results[i] > 0 AND p_events[i] <> '' ORDER BY results[i]) written;
    delivered := pg_sequence_last_value('holdfast.inbox_ids') IS DISTINCT FROM last_entry;
  END IF;

  COMMIT;
  IF p_pooled THEN
    CALL holdfast.begin_pooled();
  END IF;
  IF cardinality(p_events) > cardinality(p_names) THEN
    -- An unconcerned daemon finds the change with its next poll, so one entry in its inbox is enough.
    FOR watcher IN
      SELECT w.daemon, w.name,
        coalesce(position(s.heartbeat_name IN p_events[cardinality(p_names) + array_position(p_names, w.name)]), 0) = 0 AS concerned,
        EXISTS (SELECT FROM holdfast.inbox i WHERE i.daemon = w.daemon AND i.name = w.name) AS has_entry
      FROM holdfast.watches w JOIN holdfast.sessions s ON s.daemon = w.daemon
      WHERE w.name = ANY (changed) AND w.daemon <> p_daemon
    LOOP
      CONTINUE WHEN watcher.has_entry AND NOT watcher.concerned;
      INSERT INTO holdfast.inbox (daemon, name) VALUES (watcher.daemon, watcher.name);
      IF watcher.concerned THEN
        PERFORM holdfast.notify(watcher.daemon);
      END IF;
    END LOOP;
    SET LOCAL synchronous_commit = off;
  ELSIF EXISTS (SELECT FROM holdfast.watches WHERE name = ANY (changed) AND daemon <> p_daemon) THEN
    PERFORM holdfast.notify_watchers(p_daemon, changed);
  END IF;
  IF delivered THEN
    PERFORM holdfast.notify_listeners(p_daemon);
  END IF;
END $$;

-- Publishes events, ends and begins watches, takes up to p_most entries from the daemon's inbox, and
-- reads the records that they and p_read name. It does not wait for the disk.
CREATE OR REPLACE PROCEDURE holdfast.read_batch(
  p_daemon bigint, p_incarnation bigint, p_acked bigint, p_serial bigint, p_pooled boolean,
  p_published bytea[], p_unwatch bytea[], p_watch bytea[], p_read bytea[], p_most bigint,
  INOUT records bytea[], INOUT audience boolean, INOUT last_join bigint,
  INOUT notified bytea[], INOUT events bytea[], INOUT event_revisions bigint[]
) LANGUAGE plpgsql AS $$
DECLARE
  entry record;
  taken bigint[];
BEGIN
  IF p_pooled THEN
    CALL holdfast.begin_pooled();
  END IF;
  SELECT s.last_join, EXISTS (SELECT FROM holdfast.sessions WHERE listens_until > now())
  INTO last_join, audience
  FROM holdfast.state s
  WHERE version = 1 AND incarnation = p_incarnation
    AND EXISTS (SELECT FROM holdfast.sessions WHERE daemon = p_daemon AND server = holdfast.server_id())
    AND EXISTS (SELECT FROM holdfast.daemons WHERE serial BETWEEN p_acked AND p_serial AND ctid = coalesce(
      (SELECT ctid FROM holdfast.daemons WHERE ctid = nullif(current_setting('holdfast_daemon.ctid', true), '')::tid AND id = p_daemon),
      (SELECT ctid FROM holdfast.daemons WHERE id = p_daemon)));
  IF NOT FOUND THEN
    PERFORM holdfast.raise_unregistered();
  END IF;

  IF p_unwatch <> '{}' THEN
    DELETE FROM holdfast.watches WHERE name = ANY (p_unwatch) AND daemon = p_daemon;
  END IF;
  IF p_published <> '{}' THEN
    PERFORM holdfast.publish(published, 0) FROM unnest(p_published) published;
    PERFORM holdfast.notify_listeners(p_daemon);
  END IF;
  IF p_watch <> '{}' THEN
    INSERT INTO holdfast.watches SELECT unnest(p_watch), p_daemon ON CONFLICT DO NOTHING;
    PERFORM holdfast.notify_grantors(p_daemon, p_watch);
    SET LOCAL synchronous_commit = off;
    COMMIT;
    IF p_pooled THEN
      CALL holdfast.begin_pooled();
    END IF;
  END IF;

  FOR entry IN SELECT * FROM holdfast.inbox WHERE daemon = p_daemon ORDER BY id LIMIT p_most LOOP
    taken := taken || entry.id;
    IF entry.name IS NOT NULL THEN
      notified := notified || entry.name;
    ELSE
      events := events || entry.events;
      event_revisions := event_revisions || entry.revision;
    END IF;
  END LOOP;
  IF FOUND THEN
    DELETE FROM holdfast.inbox WHERE daemon = p_daemon AND id = ANY (taken);
  END IF;
  IF p_read || notified <> '{}' THEN
    records := holdfast.read_records(p_read || notified);
  END IF;
  SET LOCAL synchronous_commit = off;
END $$;
