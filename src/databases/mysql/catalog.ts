// The surveys of MySQL and MariaDB; see sql/survey.ts. A survey covers one database, because a server may have thousands.
import { systemClock } from '../../base/index.ts'
import type { NameUse, Reach, SqlFacts, StatementQueue } from '../sql/index.ts'
import { BranchEndedError, describeWrite, follow, MYSQL_SYNTAX, refuse, Survey, usesIn } from '../sql/index.ts'
import { isRefusal } from './errors.ts'
import { NO_LIMIT } from './own-statements.ts'
import type { Row, Run } from './shapes.ts'
import type { SessionStatus } from './statements/session-status.ts'
import { SideQueries } from './statements/side-connection.ts'

/** How long the survey of another database than the session's own is used. Reading it takes a new connection. */
const OTHER_DATABASE_MS = 60_000
/** The limit for a pool's surveys, and for the names that they lack. */
const REMEMBERED_MAX = 10_000

const IRREVERSIBLE = "engine IN (SELECT engine FROM information_schema.engines WHERE transactions = 'NO')"
const ANY_IRREVERSIBLE = `SELECT 1 FROM information_schema.tables WHERE ${IRREVERSIBLE}
  AND table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema') LIMIT 1`

async function readEntries(run: Run, database: string): Promise<readonly Row[]> {
  // Valid in every SQL mode and character set.
  const literal = `_utf8mb3 X'${Buffer.from(database).toString('hex')}'`
  const text = (column: string): string => `CONVERT(${column} USING utf8mb4)`
  const select = (kind: string, db: string, name: string, detail: string, events = 'NULL'): string =>
    `SELECT ${text(db)} AS db, ${text(name)} AS name, '${kind}' AS kind, ${text(detail)} AS detail, ${text(events)} AS events
    FROM information_schema.${kind}s WHERE ${db} = ${literal}`
  const tables = select('table', 'table_schema', 'table_name', `CASE WHEN ${IRREVERSIBLE} THEN engine END`)
  const programs = [
    select('view', 'table_schema', 'table_name', 'view_definition'),
    select('routine', 'routine_schema', 'routine_name', 'routine_definition'),
    select('trigger', 'event_object_schema', 'event_object_table', 'action_statement', 'LOWER(event_manipulation)'),
  ]
  return [
    ...(await run(`${tables} AND table_type <> 'TEMPORARY' ${NO_LIMIT}`)),
    // A server may refuse this after an incomplete upgrade. Its programs are then unknown, as they are to a user without privileges.
    ...(await run(`${programs.join(' UNION ALL ')} ${NO_LIMIT}`).catch((error) => {
      if (isRefusal(error)) return []
      throw error
    })),
  ]
}

/** The surveys of one pool. */
export class MysqlCatalog {
  readonly sideQueries = new SideQueries()
  readonly #surveys = new Map<string, Survey>()
  /** The names for which a survey was read. Those that it lacks are aliases or temporary tables. */
  readonly #sought = new Set<string>()
  /** The databases that no other connection could survey. */
  readonly #missed = new Set<string>()

  /** Call it before a transaction begins. In the transaction, a query would start MySQL's snapshot early, and replace ROW_COUNT(). */
  async refresh(run: Run, home: string | undefined): Promise<void> {
    for (const database of home === undefined ? this.#missed : [home, ...this.#missed]) {
      if (this.#surveys.get(database)?.claimRefresh() === false) continue
      this.#keep(database, await readEntries(run, database))
    }
  }

  /** Makes the next transaction read its surveys again. */
  expire(): void {
    for (const survey of this.#surveys.values()) survey.expire()
    this.sideQueries.forget()
  }

  /** @param home the database whose survey was refreshed for the transaction */
  surveyOf(database: string | undefined, home: string | undefined): Survey | undefined {
    const survey = this.#surveys.get(database ?? '')
    return survey && (database === home || survey.ageMs < OTHER_DATABASE_MS) ? survey : undefined
  }

  wasSought(use: NameUse): boolean {
    return this.#sought.has(keyOf(use))
  }

  /** Reads the survey that lacks a name again. It only adds entries, because another connection lacks the roles that a session has set. */
  async seek(run: Run, use: NameUse, home: string | undefined): Promise<void> {
    const database = use.db!
    try {
      const rows = await readEntries(run, database)
      const survey = this.surveyOf(database, home)
      if (survey === undefined) this.#keep(database, rows)
      else survey.add(rows)
    } catch (error) {
      this.#missed.add(database)
      this.expire()
      throw error
    } finally {
      if (this.#sought.size >= REMEMBERED_MAX) this.#sought.clear()
      this.#sought.add(keyOf(use))
    }
  }

  #keep(database: string, rows: readonly Row[]): void {
    if (this.#surveys.size >= REMEMBERED_MAX) this.#surveys.clear()
    this.#surveys.set(database, new Survey(rows, MYSQL_SYNTAX, systemClock))
  }
}

/** The names that one transaction has used. */
export class UsedNames {
  readonly #catalog: MysqlCatalog
  readonly #status: SessionStatus
  readonly #runAside: Run
  readonly #home: string | undefined
  readonly #uses = new Map<string, NameUse>()

  /** @param runAside sends a query in another connection */
  constructor(catalog: MysqlCatalog, status: SessionStatus, runAside: Run) {
    this.#catalog = catalog
    this.#status = status
    this.#runAside = runAside
    this.#home = status.database
  }

  /** Refuses SQL that may write to a non-transactional table. @returns undefined if it is admitted. After a lookup, ask again */
  admit(facts: SqlFacts, queue: StatementQueue): Promise<void> | undefined {
    const uses = this.#newUsesIn(facts)
    const { irreversible, unknown, createsTemporary } = follow(uses, this.#surveyOf)
    if (irreversible !== undefined) {
      // A converted table then works at once.
      this.#catalog.expire()
      const advice = 'Convert it with ALTER TABLE … ENGINE = InnoDB, or send the statement in outside(() => …).'
      return Promise.reject(refuse(`${describeWrite(queue.resource, irreversible)}, which cannot roll back. ${advice}`))
    }
    // No survey lists temporary tables, and each may have a new name.
    const mayBeTemporary = createsTemporary || this.#status.mayHaveTemporaryTables
    const isDue = (use: NameUse) => !this.#surveyOf(use.db) || !(mayBeTemporary || this.#catalog.wasSought(use))
    const missing = unknown.find((use) => use.db !== undefined && isDue(use))
    if (missing !== undefined) return this.#seek(missing, queue)
    for (const use of uses) this.#uses.set(keyOf(use), use)
    return undefined
  }

  /** The warning about an incomplete rollback names no table, and a temporary MEMORY table causes it too. */
  async wroteOnlyTemporary(run: Run): Promise<boolean> {
    const { irreversible, isOpaque, createsTemporary } = await this.#reachNow(run)
    return (createsTemporary || this.#status.mayHaveTemporaryTables) && irreversible === undefined && !isOpaque
  }

  /** For a transaction whose rollback cannot tell. SQL that the catalog does not show is suspect if the server has any such table. */
  async mayHaveEscaped(run: Run): Promise<boolean> {
    const { irreversible, isOpaque } = await this.#reachNow(run)
    return irreversible !== undefined || (isOpaque && (await run(ANY_IRREVERSIBLE)).length > 0)
  }

  readonly #surveyOf = (database: string | undefined) => this.#catalog.surveyOf(database, this.#home)

  #newUsesIn({ executed }: SqlFacts): readonly NameUse[] {
    let { database } = this.#status
    return executed.flatMap((statement) => {
      if (statement.verb === 'use') database = statement.partsOf(statement.code).at(-1)
      return usesIn(statement, database, this.#surveyOf(database)).filter((use) => !this.#uses.has(keyOf(use)))
    })
  }

  async #seek(use: NameUse, queue: StatementQueue): Promise<void> {
    await this.#catalog.seek(this.#runAside, use, this.#home).catch((cause: unknown) => {
      const what = `${use.db}.${use.name} in "${queue.resource}" is new to this pool, and no other connection could look it up`
      const advice = 'Run the transaction again, or let the user open a connection outside of its pool.'
      throw refuse(`${what}, so a rollback might not undo a write. ${advice}`, undefined, { cause })
    })
    if (queue.isStopped) throw new BranchEndedError(queue.gid)
  }

  /** By new surveys, because a table or a program may have changed since those that admitted the names. */
  async #reachNow(run: Run): Promise<Reach> {
    const surveys = new Map<string | undefined, Survey>()
    for (;;) {
      const reach = follow(this.#uses.values(), (database) => surveys.get(database))
      const database = reach.unknown.find(({ db }) => db !== undefined && !surveys.has(db))?.db
      if (database === undefined) return reach
      surveys.set(database, new Survey(await readEntries(run, database), MYSQL_SYNTAX, systemClock))
    }
  }
}

function keyOf({ how, db, name, event }: NameUse): string {
  return `${how} ${event} ${db}.${name}`
}
