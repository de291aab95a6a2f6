-- SPDX-License-Identifier: Apache-2.0

-- Numbers the writes. Fencing tokens derive from it.
CREATE SEQUENCE holdfast.revisions;

-- One row for each key that is held or waited for. Namespaces that begin with "!" hold Holdfast's own
-- records: the fleet view, the history, the roster and the grace period. Only the primary key is indexed and half of
-- each page stays free, so updates are HOT. The table is small and changes fast, so it is vacuumed early.
CREATE TABLE holdfast.records (
  name bytea PRIMARY KEY,        -- the namespace, a zero byte and the key
  revision bigint NOT NULL,      -- 0: the record is removed, but a transaction still locks the row
  value bytea NOT NULL,
  tokens bigint[] NOT NULL,      -- of the owners; 1 to 15 stand for tokens that this revision made
  leases_ms bigint[] NOT NULL,   -- of each token, from written_at
  written_at timestamptz NOT NULL,
  expires_at timestamptz NOT NULL,
  grantor bigint                 -- the daemon that added the newest owner
) WITH (fillfactor = 50, autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000);

-- One row. An incarnation is one lifetime of the data; a promotion or a restore begins a new one.
CREATE TABLE holdfast.state (
  version integer PRIMARY KEY,               -- of this schema
  incarnation bigint,                        -- the revision at which it began
  storage text,                              -- system id, database and table
  timeline bigint,
  server text,                               -- see holdfast.server_id
  last_join bigint NOT NULL DEFAULT 0,       -- the revision at which the newest daemon registered
  last_forgotten bigint NOT NULL DEFAULT 0,  -- the same for the newest one that fell silent
  -- Set after a promotion that may still turn out to have lost nothing:
  parent bigint,                             -- the incarnation before it
  parent_last_join bigint,                   -- last_join, as the standby had it
  awaited bigint[],                          -- the daemons that have yet to confirm their writes; 0: the roster
  swept_at timestamptz NOT NULL DEFAULT '-infinity'
);
INSERT INTO holdfast.state (version) VALUES (1);

-- The registry. Each durable transaction of a daemon raises its serial, so a daemon can tell whether
-- its writes are all here, and a statement from an abandoned connection is refused.
CREATE TABLE holdfast.daemons (
  id bigint PRIMARY KEY,
  joined bigint NOT NULL,             -- 0: it fell silent, and has to join again
  serial bigint NOT NULL,
  revision bigint NOT NULL,           -- that the sequence had reached; a restore can set it back
  max_lease_ms bigint NOT NULL,
  required_standbys bigint NOT NULL,  -- N of --replication=acked:N
  synchronous boolean NOT NULL,       -- its last commit waited for a standby
  seen_at timestamptz NOT NULL
) WITH (fillfactor = 20);

-- The tokens that their holders have renewed or reclaimed in this grace period. Any other stored token
-- may have had a successor in the lost writes.
CREATE TABLE holdfast.confirmed (
  name bytea,
  token bigint,
  PRIMARY KEY (name, token)
);

-- The remaining tables are unlogged: a crash or a promotion empties them, and daemons register again.
CREATE UNLOGGED TABLE holdfast.sessions (
  daemon bigint PRIMARY KEY,
  server text NOT NULL,
  heartbeat_name bytea,
  heartbeats bigint NOT NULL DEFAULT 0,
  listens_until timestamptz           -- for watch events; 'infinity': only of its prefixes in holdfast.watches
) WITH (fillfactor = 20);
CREATE INDEX ON holdfast.sessions (listens_until) WHERE listens_until IS NOT NULL;

-- A record's name, or a zero byte and a prefix of the names whose watch events the daemon wants.
CREATE UNLOGGED TABLE holdfast.watches (
  name bytea,
  daemon bigint,
  PRIMARY KEY (name, daemon)
);

-- What a daemon has yet to fetch: the name of a changed record, or watch events. The sequence is
-- logged, because an unlogged one can be unreadable after a promotion of PostgreSQL 15.
CREATE SEQUENCE holdfast.inbox_ids;
CREATE UNLOGGED TABLE holdfast.inbox (
  daemon bigint,
  id bigint DEFAULT pg_catalog.nextval('holdfast.inbox_ids'),
  name bytea,
  events bytea,
  revision bigint,
  PRIMARY KEY (daemon, id)
);
