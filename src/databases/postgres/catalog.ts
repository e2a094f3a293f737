// The survey of a PostgreSQL database; see sql/survey.ts. A server is eager if its wrapper may commit each write at once, as `mysql_fdw` does.
import type { Clock } from '../../base/index.ts'
import { follow, type NameUse, Survey, type Syntax } from '../sql/index.ts'
import { MAY_COMMIT_AT_ONCE, MAY_READ_WRAPPERS } from './branch/foreign-writes.ts'
import { literal, type Row, type Run } from './driver.ts'
import { isRefusal } from './errors.ts'

/** Most databases have neither, and need no other query. A role without the privileges would fill the server's log with errors. */
const FEATURES = `SELECT ${MAY_READ_WRAPPERS} AND pg_relation_size('pg_catalog.pg_foreign_server', 'main') > 0 AS servers,
  EXISTS (SELECT FROM pg_catalog.pg_constraint WHERE contype = 't' AND condeferrable)
    AND has_language_privilege('public', 'plpgsql', 'usage') AS triggers`

/** Changes when a foreign table is created or dropped. */
export const FOREIGN_TABLES = '(SELECT coalesce(sum(ftrelid::int8), 0)::text FROM pg_catalog.pg_foreign_table)'

const SERVERS = `SELECT ${FOREIGN_TABLES} AS tables, EXISTS (SELECT FROM pg_catalog.pg_foreign_server
  JOIN pg_catalog.pg_foreign_data_wrapper w ON w.oid = srvfdw AND ${MAY_COMMIT_AT_ONCE}) AS eager`

const nameOf = (catalog: string, oid: string): string =>
  `(pg_identify_object('pg_catalog.${catalog}'::regclass, ${oid}, 0)).identity`

/** What a write to a relation causes: its triggers, and writes to its partitions and to the relations in its rules, such as a view's. */
const EFFECTS = `
  SELECT tgrelid, 'SELECT ' || ${nameOf('pg_proc', 'tgfoid')}, tgdeferrable, concat(CASE WHEN tgtype & 4 > 0 THEN 'insert' END,
    CASE WHEN tgtype & 8 > 0 THEN 'delete' END, CASE WHEN tgtype & 16 > 0 THEN 'update' END)
    FROM pg_catalog.pg_trigger WHERE NOT tgisinternal
  UNION ALL SELECT inhparent, 'MERGE INTO ' || ${nameOf('pg_class', 'inhrelid')}, false, NULL FROM pg_catalog.pg_inherits
  UNION ALL SELECT DISTINCT ev_class, 'MERGE INTO ' || ${nameOf('pg_class', 'refobjid')}, false, NULL
    FROM pg_catalog.pg_rewrite r JOIN pg_catalog.pg_depend ON classid = r.tableoid AND objid = r.oid
    WHERE refclassid = 'pg_catalog.pg_class'::regclass AND refobjid <> ev_class`

/** Code in C counts as harmless, and that of other languages as hidden. */
const BODY = `CASE WHEN lanname IN ('c', 'internal') THEN 'SELECT' WHEN lanname IN ('sql', 'plpgsql') THEN prosrc END`

const ENTRIES = `SELECT nspname::text AS db, name::text, kind, detail, events, defers FROM (
    SELECT relnamespace, relname, 'table', CASE relkind WHEN 'f' THEN 'foreign' END, NULL, false
      FROM pg_catalog.pg_class WHERE relkind IN ('r', 'p', 'v', 'f')
    UNION ALL SELECT relnamespace, relname, 'trigger', body, events, defers
      FROM (${EFFECTS}) AS effects (relation, body, defers, events) JOIN pg_catalog.pg_class c ON c.oid = relation
    UNION ALL SELECT pronamespace, proname, 'routine', ${BODY}, NULL, false
      FROM pg_catalog.pg_proc JOIN pg_catalog.pg_language l ON l.oid = prolang
  ) AS entries (namespace, name, kind, detail, events, defers) JOIN pg_catalog.pg_namespace n ON n.oid = namespace
  WHERE nspname NOT IN ('pg_catalog', 'information_schema')`

/** What the branches of one pool know about its database's foreign tables and deferred triggers. */
export class PostgresCatalog {
  readonly syntax: Syntax
  /** Empty unless the database has an eager server, or both foreign tables and deferred triggers. */
  survey: Survey
  hasEagerServer = false
  /** Defined if the database has deferred triggers, and none of them leads to a foreign table. The value of `FOREIGN_TABLES` then. */
  localTriggersWith: string | undefined
  readonly #clock: Clock

  constructor(hasBackslashEscapes: boolean, clock: Clock) {
    this.syntax = { kind: 'postgres', hasBackslashEscapes }
    this.#clock = clock
    this.survey = new Survey([], this.syntax, clock)
    this.survey.expire()
  }

  /** Call it outside of a transaction. If the server refuses a query, the earlier findings stay. */
  async refresh(run: Run): Promise<void> {
    try {
      const { servers, triggers } = (await run(FEATURES)).rows[0] ?? {}
      const { eager = false, tables = '0' } = (servers === true && (await run(SERVERS)).rows[0]) || {}
      const rows = eager === true || (triggers === true && tables !== '0') ? (await run(ENTRIES)).rows : []
      this.survey = new Survey(rows, this.syntax, this.#clock)
      this.hasEagerServer = eager === true
      const { irreversible, isOpaque } = follow(rows.filter(({ defers }) => defers).map(writeTo), () => this.survey)
      this.localTriggersWith = triggers === true && irreversible === undefined && !isOpaque ? String(tables) : undefined
    } catch (error) {
      if (!isRefusal(error)) throw error
      this.survey.postpone()
    }
  }

  /** Adds the entries of these names, as far as the session sees them. */
  async seek(run: Run, uses: readonly NameUse[]): Promise<void> {
    // Only an E string means the same with any `standard_conforming_strings`.
    const names = uses.map(({ name }) => `E${literal(name.replaceAll('\\', '\\\\'))}`)
    const { rows } = await run(`${ENTRIES} AND name IN (${names.join()})`)
    this.survey.add(rows)
  }
}

function writeTo({ db, name }: Row): NameUse {
  return { how: 'write', db: String(db), name: String(name) }
}
