import { type ClusterId, GID_PREFIX, type Gid, parseGid, type Txid, toError, txidTimeMs } from '../../base/index.ts'
import type { SetupProblem, WitnessEntry, WitnessRange, WitnessRows } from '../sql/index.ts'
import { gidPrefixesOf, matchWitnessRows, quoted, ResourceMisconfiguredError, witnessRowsIn } from '../sql/index.ts'
import type { OwnStatement, Run } from './driver.ts'
import { isRefusal, sqlStateOf } from './errors.ts'
import { elementsOf } from './result-values.ts'
import { assertAllVisible } from './row-security.ts'

export const DEFAULT_WITNESS_TABLE = 'concordat_witness'
/** A standby keeps its start time when it is promoted. */
const SERVER_RUN = `SELECT concat(extract(epoch FROM pg_postmaster_start_time()), ' ', pg_is_in_recovery()) AS run`
/** The characters of a txid that hold its time. */
const TIME_LENGTH = 13
/** Only branches that were still prepared at a deletion have older rows than the horizon. */
const BEFORE_HORIZON_MAX = 10_000

/**
 * The witness rows of one PostgreSQL database: written inside branches, keyed by gid, checked and removed by
 * coordinators. An xid proves a commit without them, but only they reveal that a failover lost an acknowledged branch.
 */
export class PostgresWitness {
  /** With its schema. */
  readonly name: string
  /** False before the first `ensure`, and after the table has refused a branch. */
  isEnsured = false
  readonly #resource: string
  /** With its schema, because applications set the search path. */
  readonly #table: string

  private constructor(resource: string, name: string) {
    this.#resource = resource
    this.name = name
    this.#table = quoted('postgres', name)
  }

  /** @param option `witness` of `postgres()`. @throws ResourceMisconfiguredError */
  static of(resource: string, option: boolean | string = true): PostgresWitness | undefined {
    if (option === false) return undefined
    const name = option === true ? DEFAULT_WITNESS_TABLE : option
    if (!/^\w{1,63}(\.\w{1,63})?$/.test(name)) {
      const what = `the witness table's name ${JSON.stringify(name)} is not a plain identifier such as app.witness.`
      throw new ResourceMisconfiguredError(resource, what)
    }
    return new PostgresWitness(resource, name.includes('.') ? name : `public.${name}`)
  }

  /** Creates the table if it is missing and this user may. A branch that is never prepared needs none, so only PREPARE is refused. */
  async ensure(run: Run): Promise<void> {
    await this.#createIfMissing(run).catch((error) => isRefusal(error) || Promise.reject(error))
    this.isEnsured = true
  }

  /** Call it when a PREPARE was refused. @returns undefined unless the table is the cause */
  explain(refusal: unknown): Error | undefined {
    // Missing schema, missing table, missing privilege. The message names the table or its schema in every language.
    const isOurs = ['3F000', '42P01', '42501'].includes(sqlStateOf(refusal) ?? '')
    if (!isOurs || !this.name.split('.').some((part) => String(refusal).includes(part))) return undefined
    this.isEnsured = false
    return new ResourceMisconfiguredError(this.#resource, this.#whyUnusable(refusal), { cause: refusal })
  }

  /** For coordinators, which need no INSERT privilege. They create the table too, because the gateway's callers can't. */
  async check(run: Run): Promise<readonly SetupProblem[]> {
    try {
      await this.#createIfMissing(run)
      await this.tryDeletion(run)
      return []
    } catch (refusal) {
      if (!isRefusal(refusal)) throw refusal
      return [{ severity: 'warning', what: 'witnessUnusable', message: this.#whyUnusable(refusal) }]
    }
  }

  /**
   * Checks that this user may read and delete rows: EXPLAIN needs the same privileges as the statement. @throws the
   * server's error
   */
  async tryDeletion(run: Run): Promise<void> {
    await run(`EXPLAIN DELETE FROM ${this.#table} WHERE gid = ''`)
  }

  async exists(run: Run): Promise<boolean> {
    return (await run(`SELECT to_regclass('${this.#table}') IS NOT NULL AS found`)).rows[0]?.found === true
  }

  /** Whether row-level security hides rows from this user, and those of `users` (an SQL array) and this one who can't insert. */
  async access(
    run: Run,
    users: string,
  ): Promise<{ readonly isFiltered: boolean; readonly mayInsert: boolean; readonly unable: readonly string[] }> {
    const [schema] = this.name.split('.')
    const mayInsert = (user: string): string =>
      `(has_schema_privilege(${user}, '${schema}', 'USAGE') AND has_column_privilege(${user}, '${this.#table}', 'gid', 'INSERT'))`
    const { rows } =
      await run(`SELECT row_security_active('${this.#table}') AS filtered, ${mayInsert('current_user')} AS own,
      ARRAY(SELECT name FROM unnest(${users}) AS name WHERE NOT ${mayInsert('name')} ORDER BY 1) AS unable`)
    const { filtered, own, unable } = rows[0] ?? {}
    return { isFiltered: filtered === true, mayInsert: own === true, unable: elementsOf(unable) }
  }

  async mayCreate(run: Run): Promise<boolean> {
    const [schema] = this.name.split('.')
    const found = `SELECT coalesce(has_schema_privilege(to_regnamespace('"${schema}"')::oid, 'CREATE'), false) AS may`
    return (await run(found)).rows[0]?.may === true
  }

  /** Inserts the witness row, inside the branch. */
  insertion(gid: Gid): OwnStatement {
    return { text: `INSERT INTO ${this.#table} (gid) VALUES ($1)`, values: [gid] }
  }

  /** SQL for whether the prepared transaction `xid` has written a row. That is invisible, but the lock on the table is not. */
  isWrittenBy(xid: string): string {
    return `EXISTS (SELECT FROM pg_locks WHERE pid IS NULL GROUP BY virtualtransaction HAVING bool_or(transactionid = ${xid})
      AND bool_or(mode = 'RowExclusiveLock' AND relation = to_regclass('${this.#table}')))`
  }

  /** A row that is hidden, or that this user may not read, only fails to prove it. */
  async provesCommit(run: Run, gid: Gid): Promise<boolean> {
    const read = async () => (await this.exists(run)) && (await this.#match(run, [gid])).present.includes(gid)
    return read().catch((error) => (sqlStateOf(error) === '42501' ? false : Promise.reject(error)))
  }

  /** The rows of `gids`. @throws HiddenRowsError */
  async present(run: Run, gids: readonly Gid[]): Promise<readonly Gid[]> {
    if (!(await this.exists(run))) return []
    return await this.#ifVisible(run, (await this.#match(run, gids)).present)
  }

  /**
   * Removes the rows of transactions of `cluster` made before `beforeMs`. A gid begins with the time of its txid.
   *
   * The horizon is a row with only that beginning of the newest deleted gid. So an earlier release, which records no horizon, deletes it too.
   */
  async forget(run: Run, cluster: ClusterId, beforeMs: number, needsHorizon: boolean): Promise<void> {
    if (!(await this.exists(run))) return
    const bound = startOf(cluster, beforeMs)
    const old = `FROM ${this.#table} WHERE gid >= '${startOf(cluster, 0)}' AND gid < '${bound}'`
    if (!needsHorizon) return void (await run(`DELETE ${old}`))
    await run(`WITH deleted AS (DELETE ${old} AND EXISTS (SELECT ${old} AND length(gid) > ${bound.length}) RETURNING gid)
      INSERT INTO ${this.#table} (gid) SELECT left(max(gid), ${bound.length}) FROM deleted HAVING count(*) > 0 ON CONFLICT DO NOTHING`)
  }

  /** @param call runs work in a session */
  rows(call: <T>(work: (run: Run) => Promise<T>) => Promise<T>): WitnessRows {
    return {
      serverRun: () => call(async (run) => String((await run(SERVER_RUN)).rows[0]?.run)),
      missing: (gids) => call(async (run) => this.#ifVisible(run, (await this.#match(run, gids)).missing)),
      page: (range) => call((run) => this.#page(run, range)),
      horizonMs: (cluster) => call((run) => this.#horizonMs(run, cluster)),
    }
  }

  async #page(run: Run, range: WitnessRange): Promise<readonly WitnessEntry[]> {
    if (!(await this.exists(run))) return []
    const branches = `SELECT gid FROM ${this.#table} WHERE length(gid) > ${startOf(range.cluster, 0).length}`
    const { rows } = await run(`SELECT gid FROM (${branches}) AS branches ${witnessRowsIn(range)}`)
    const identities = await this.#ifVisible(
      run,
      rows.flatMap(({ gid }) => parseGid(String(gid)) ?? []),
    )
    return identities.map(({ txid }) => ({ txid, commit: 'prepared' }))
  }

  async #horizonMs(run: Run, cluster: ClusterId): Promise<number | undefined> {
    if (!(await this.exists(run))) return undefined
    const first = startOf(cluster, 0)
    const { rows } = await run(`SELECT max(gid) AS gid FROM (SELECT gid FROM ${this.#table}
      WHERE gid >= '${first}' AND gid < '${GID_PREFIX}${cluster}_g' ORDER BY gid LIMIT ${BEFORE_HORIZON_MAX}) AS oldest WHERE length(gid) = ${first.length}`)
    const gid = rows[0]?.gid
    return typeof gid === 'string' ? txidTimeMs(gid.slice(-TIME_LENGTH) as Txid) + 1 : undefined
  }

  /** A hidden row must not be taken for a lost one. @throws HiddenRowsError */
  async #ifVisible<T>(run: Run, found: T): Promise<T> {
    await assertAllVisible(async (sql) => (await run(sql)).rows, [this.#table])
    return found
  }

  /** OFFSET keeps the planner from flattening the subquery, so that each prefix is one search in the index. */
  async #match(run: Run, gids: readonly Gid[]): Promise<ReturnType<typeof matchWitnessRows>> {
    const { rows } = await run(`SELECT gid FROM unnest('{${gidPrefixesOf(gids).join(',')}}'::text[]) AS asked (prefix),
      LATERAL (SELECT gid FROM ${this.#table} WHERE gid > prefix AND gid < prefix || 'z' OFFSET 0) AS kept`)
    return matchWitnessRows(
      gids,
      rows.map(({ gid }) => String(gid) as Gid),
    )
  }

  #whyUnusable(refusal: unknown): string {
    const statements = `${this.#creation}; GRANT SELECT, INSERT, DELETE ON ${this.#table} TO <this user>`
    return `the witness table ${this.name} can't be used (${toError(refusal).message}). As a privileged user, run: ${statements}. With witness: false, a commit that a failover loses goes unnoticed.`
  }

  /** The C collation sorts gids by their bytes, and therefore by time. */
  get #creation(): string {
    return `CREATE TABLE IF NOT EXISTS ${this.#table} (gid text COLLATE "C" PRIMARY KEY)`
  }

  /** It must not matter who comes first. So those may insert who could have created it too, or whose branches this user can end. */
  async #createIfMissing(run: Run): Promise<void> {
    if (await this.exists(run)) return
    const { rows } = await run(`SELECT string_agg(quote_ident(rolname), ', ') AS names FROM pg_roles
      WHERE rolname !~ '^pg_' AND NOT rolsuper AND (has_schema_privilege(oid, '${this.name.split('.')[0]}', 'CREATE')
        OR oid IN (SELECT roleid FROM pg_auth_members WHERE pg_get_userbyid(member) = current_user))`)
    const grant = rows[0]?.names ? `; GRANT INSERT ON ${this.#table} TO ${String(rows[0].names)}` : ''
    await run(`${this.#creation}${grant}`).catch(async (refusal) => {
      // IF NOT EXISTS can still fail when two sessions create the table concurrently.
      if (!isRefusal(refusal) || !(await this.exists(run))) throw refusal
    })
  }
}

/** The beginning of the gids of txids that were made at this time. */
function startOf(cluster: ClusterId, madeMs: number): string {
  const time = Math.max(0, Math.floor(madeMs)).toString(16).padStart(12, '0')
  return `${GID_PREFIX}${cluster}_${time.slice(0, 8)}-${time.slice(8)}`
}
