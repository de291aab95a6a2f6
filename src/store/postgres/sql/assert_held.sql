-- SPDX-License-Identifier: Apache-2.0

-- Whether the token may have had a successor in writes that a failover has lost: no daemon has seen this
-- server yet, or the token is older than a grace period in which its holder has not confirmed it.
CREATE OR REPLACE FUNCTION holdfast.may_be_stale(p_name bytea, p_token bigint) RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  IF NOT EXISTS (SELECT FROM holdfast.state WHERE server = holdfast.server_id()) THEN
    IF EXISTS (SELECT FROM holdfast.state s, holdfast.identify() here
               WHERE (s.storage, s.timeline) <> (here.storage, here.timeline)) THEN
      RETURN true;
    END IF;
  END IF;
  -- A daemon may grant before the record of a grace period that has ended is removed.
  RETURN EXISTS (SELECT FROM holdfast.records WHERE name = holdfast.grace_name() AND revision > p_token / 16)
    AND NOT EXISTS (SELECT FROM holdfast.confirmed WHERE name = p_name AND token = p_token);
END $$;

-- Raises an error with SQLSTATE HF001 unless the token owns the key. The key then gets no new owner
-- until the calling transaction ends: FOR KEY SHARE admits renewals and releases, and excludes the
-- FOR UPDATE that every new owner needs (holdfast.write_records).
CREATE OR REPLACE FUNCTION holdfast.assert_held(namespace text, key text, token bigint) RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  row_name bytea := convert_to(namespace, 'UTF8') || decode('00', 'hex') || convert_to(key, 'UTF8');
  held record;
  lease_ms bigint;
BEGIN
  IF holdfast.may_be_stale(row_name, token) THEN
    RAISE EXCEPTION 'the database has failed over, and no daemon has confirmed that token % holds the lock % in namespace %',
      token, quote_nullable(key), quote_nullable(namespace) USING ERRCODE = 'HF001';
  END IF;
  SELECT r.revision, r.tokens, r.leases_ms, r.written_at INTO held
  FROM holdfast.records r WHERE r.name = row_name FOR KEY SHARE;
  -- A rewrite of the table drops the marks by which that lock finds a later owner. pg_class is read with the
  -- transaction's snapshot, and pg_relation_filenode is not.
  IF NOT EXISTS (SELECT FROM pg_class WHERE oid = 'holdfast.records'::regclass AND relfilenode = pg_relation_filenode(oid)) THEN
    RAISE EXCEPTION 'the table of locks was rewritten after this transaction took its snapshot'
      USING ERRCODE = 'serialization_failure';
  END IF;
  IF FOUND AND token >= 16 THEN
    lease_ms := held.leases_ms[array_position(
      held.tokens, CASE WHEN token / 16 = held.revision THEN token % 16 + 1 ELSE token END)];
    IF clock_timestamp() < held.written_at + lease_ms * interval '1 ms' THEN
      RETURN;
    END IF;
  END IF;
  RAISE EXCEPTION 'token % does not hold the lock % in namespace %',
    token, quote_nullable(key), quote_nullable(namespace) USING ERRCODE = 'HF001';
END $$;

-- The same for WHERE clauses, and for drivers that cannot read void. It runs with the caller's right to assert_held.
CREATE OR REPLACE FUNCTION holdfast.require_held(namespace text, key text, token bigint) RETURNS boolean LANGUAGE sql AS $$
  SELECT holdfast.assert_held(namespace, key, token);
  SELECT true;
$$;
GRANT EXECUTE ON FUNCTION holdfast.require_held TO PUBLIC;
