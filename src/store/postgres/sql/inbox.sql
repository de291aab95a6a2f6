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

CREATE OR REPLACE FUNCTION holdfast.publish(p_events bytea, p_revision bigint) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO holdfast.inbox (daemon, events, revision)
  SELECT daemon, p_events, p_revision FROM holdfast.sessions WHERE listens_until > now();
END $$;

-- Tells the other daemons that listen of what has been published.
CREATE OR REPLACE FUNCTION holdfast.notify_listeners(p_daemon bigint) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM holdfast.notify(daemon) FROM holdfast.sessions WHERE listens_until > now() AND daemon <> p_daemon;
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
