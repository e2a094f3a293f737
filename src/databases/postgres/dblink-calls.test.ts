import { expect, test } from 'vitest'
import { POSTGRES_STATEMENTS } from './statement-rules.ts'

test.each([
  'CREATE TABLE copied AS SELECT * FROM dblink($1) AS t (n int)',
  'INSERT INTO copied SELECT * FROM ext.dblink ($1) AS t (n int)',
  'COPY (SELECT dblink_exec($1)) TO STDOUT',
  'DO $body$ BEGIN PERFORM dblink_open /* remote */ (a, b); END $body$',
  'DO $$ BEGIN PERFORM -- a copy\n dblink_exec(a); END $$',
  "DO 'BEGIN PERFORM dblink_send_query(a, b); END'",
  "DO $$ BEGIN EXECUTE 'SELECT dblink_exec($1)' USING a; END $$",
])('P10: %j calls dblink', (sql) => {
  expect(POSTGRES_STATEMENTS.remoteCallIn!(sql)).toMatch(/^calls dblink/)
})

test.each([
  'CREATE EXTENSION dblink',
  'CREATE OR REPLACE VIEW far AS SELECT * FROM dblink($1) AS t (n int)',
  'CREATE FUNCTION far() RETURNS text LANGUAGE sql AS $$ SELECT 1; SELECT dblink_exec(a) $$',
  'GRANT EXECUTE ON FUNCTION dblink_exec(text) TO app',
  'CREATE TABLE dblink (id int); CREATE INDEX ON dblink (id)',
  'INSERT INTO "public"."dblink" (id) VALUES (1)',
  'COPY dblink (id) FROM STDIN',
  "SELECT 'dblink_exec()', my_dblink(1), dblink_get_connections()",
])('%j does not', (sql) => {
  expect(POSTGRES_STATEMENTS.remoteCallIn!(sql)).toBeUndefined()
})
