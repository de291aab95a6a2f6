-- SPDX-License-Identifier: Apache-2.0
--
-- How daemons tell each other of changes. A notification says only that the inbox is not empty.

-- NOTIFY holds a server-wide lock until its commit is done, so the transaction must not wait for the disk.
-- Daemons also poll, so a notification that might fail is left out. A full queue would fail the commit.
CREATE OR REPLACE FUNCTION holdfast.notify(p_daemon bigint) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  ignored text;
BEGIN
  ignored := set_config('synchronous_commit', 'off', true);
  BEGIN
    IF pg_notification_queue_usage() < 0.5 THEN
      ignored := pg_notify('holdfast_' || p_daemon, '');
    END IF;
  EXCEPTION WHEN OTHERS THEN
    RETURN;
  END;
END $$;

-- Puts watch events into the inboxes of the daemons that want them. They begin with a label, as Labelled() in
-- exchange.cc writes it. Those of 0.2.0 have none, and go to all daemons that listen.
CREATE OR REPLACE FUNCTION holdfast.publish(p_events bytea, p_revision bigint) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  name_bytes integer;
  prefixes bytea[];
BEGIN
  IF substr(p_events, 1, 1) <> decode('7a', 'hex') THEN
    INSERT INTO holdfast.inbox (daemon, events, revision)
    SELECT daemon, p_events, p_revision FROM holdfast.sessions WHERE listens_until > now();
    RETURN;
  END IF;
  name_bytes := get_byte(p_events, 1) - 128 + get_byte(p_events, 2) * 128;
  prefixes := ARRAY(SELECT decode('00', 'hex') || substr(p_events, 4, n) FROM generate_series(0, name_bytes) n);
  INSERT INTO holdfast.inbox (daemon, events, revision)
  SELECT daemon, substr(p_events, 4 + name_bytes), p_revision FROM (
    SELECT daemon FROM holdfast.watches WHERE name = ANY (prefixes)
    UNION
    SELECT daemon FROM holdfast.sessions WHERE listens_until > now() AND listens_until < 'infinity') listeners;
END $$;

-- Tells the other daemons that have watch events to fetch.
CREATE OR REPLACE FUNCTION holdfast.notify_listeners(p_daemon bigint) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM holdfast.notify(daemon) FROM holdfast.sessions s
  WHERE listens_until > now() AND daemon <> p_daemon
    AND EXISTS (SELECT FROM holdfast.inbox i WHERE i.daemon = s.daemon AND i.events IS NOT NULL);
END $$;

-- Tells the other daemons that watch these records that they have changed.
CREATE OR REPLACE FUNCTION holdfast.notify_watchers(p_daemon bigint, p_names bytea[]) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  notification record;
BEGIN
  FOR notification IN
    INSERT INTO holdfast.inbox (daemon, name)
    SELECT daemon, name FROM holdfast.watches WHERE name = ANY (p_names) AND daemon <> p_daemon
    RETURNING holdfast.notify(daemon)
  LOOP
  END LOOP;
END $$;

-- Tells the daemons that granted these keys that another one is interested in them, so that they watch
-- too. Otherwise their releases would first conflict with the waiter's entry in the record.
CREATE OR REPLACE FUNCTION holdfast.notify_grantors(p_daemon bigint, p_names bytea[]) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  notification record;
BEGIN
  FOR notification IN
    INSERT INTO holdfast.inbox (daemon, name)
    SELECT grantor, name FROM holdfast.records r
    WHERE name = ANY (p_names) AND grantor <> p_daemon AND tokens <> '{}'
      AND NOT EXISTS (SELECT FROM holdfast.watches w WHERE w.name = r.name AND w.daemon = r.grantor)
    RETURNING holdfast.notify(daemon)
  LOOP
  END LOOP;
END $$;
