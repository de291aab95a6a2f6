-- SPDX-License-Identifier: Apache-2.0

-- A row of name, revision, age in ms and value for each of these records that exists.
CREATE OR REPLACE FUNCTION holdfast.read_records(p_names bytea[]) RETURNS bytea[] LANGUAGE plpgsql AS $$
BEGIN
  RETURN ARRAY(SELECT ARRAY[name, int8send(revision), int8send(holdfast.age_ms(written_at)), value]
               FROM holdfast.records WHERE name = ANY (p_names) AND revision <> 0);
END $$;

-- Whether a transaction in holdfast.assert_held has this row. If not, the caller has locked it against them.
CREATE OR REPLACE FUNCTION holdfast.is_pinned(p_name bytea) RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  RETURN NOT EXISTS (SELECT FROM holdfast.records WHERE name = p_name FOR UPDATE SKIP LOCKED);
END $$;

-- Compare-and-swap of each record that `results` has as -1; an empty value removes it. Its result becomes
-- the revision of the write, stays -1 if the record has another revision, or is -2 if a transaction in
-- holdfast.assert_held blocks a new owner. It never waits for such a transaction. It waits for other
-- daemons, and cannot deadlock with them: the names are sorted, and all rows are created before any is locked.
-- The owners of write i are in p_tokens and p_leases_ms, from p_first_owner[i] to before p_first_owner[i + 1].
CREATE OR REPLACE FUNCTION holdfast.write_records(
  p_daemon bigint, p_now timestamptz, p_names bytea[], p_expected bigint[], p_values bytea[], p_keep_ms bigint[],
  p_new_owner bigint[], p_first_owner bigint[], p_tokens bigint[], p_leases_ms bigint[], INOUT results bigint[]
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
    -- A restore drops the primary key before the table. The conflict names its column, so this then fails.
    FOR k IN
      INSERT INTO holdfast.records
      SELECT p_names[i], drawn[i], p_values[i], p_tokens[p_first_owner[i]:p_first_owner[i + 1] - 1],
        p_leases_ms[p_first_owner[i]:p_first_owner[i + 1] - 1], clock_timestamp(),
        p_now + p_keep_ms[i] * interval '1 ms', p_daemon
      FROM generate_series(1, n) i WHERE results[i] = -1 AND p_expected[i] = 0 AND p_values[i] <> ''
      ON CONFLICT (name) DO NOTHING RETURNING array_position(drawn, revision)
    LOOP
      results[k] := drawn[k];
    END LOOP;
  END IF;

  IF -1 = ANY (results) THEN
    -- The first case is the usual one of a removal or a new owner, and needs only one lock.
    FOR k, action IN
      SELECT i, CASE
        WHEN (p_new_owner[i] = 1 OR p_values[i] = '') AND EXISTS (
          SELECT FROM holdfast.records WHERE name = p_names[i] AND revision = p_expected[i] FOR UPDATE SKIP LOCKED)
          THEN 'replace'
        WHEN NOT EXISTS (
          SELECT FROM holdfast.records WHERE name = p_names[i] AND revision = p_expected[i] FOR NO KEY UPDATE)
          THEN 'conflict'
        WHEN p_new_owner[i] = 0 AND p_values[i] <> '' THEN 'update'
        -- The transaction has just ended. An update after both row locks would not fail its holder's older
        -- snapshots, so the daemon repeats a grant.
        WHEN NOT holdfast.is_pinned(p_names[i]) THEN CASE WHEN p_new_owner[i] = 1 THEN 'conflict' ELSE 'replace' END
        WHEN p_new_owner[i] = 1 THEN 'pinned'
        ELSE 'update' END
      FROM generate_series(1, n) i WHERE results[i] = -1
    LOOP
      results[k] := CASE action WHEN 'conflict' THEN -1 WHEN 'pinned' THEN -2 ELSE drawn[k] END;
      IF action = 'replace' AND p_values[k] = '' THEN
        deleted := deleted || p_names[k];
      ELSIF results[k] > 0 THEN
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
      tokens = p_tokens[p_first_owner[i]:p_first_owner[i + 1] - 1],
      leases_ms = p_leases_ms[p_first_owner[i]:p_first_owner[i + 1] - 1],
      written_at = clock_timestamp(), expires_at = p_now + p_keep_ms[i] * interval '1 ms',
      grantor = CASE WHEN p_new_owner[i] = 1 THEN p_daemon ELSE grantor END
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
