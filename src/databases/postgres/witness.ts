import { type ClusterId, GID_PREFIX, type Gid } from '../../base/index.ts'
import type { SetupProblem, WitnessRows } from '../sql/index.ts'
import { ResourceMisconfiguredError } from '../sql/index.ts'
import type { Run } from './driver.ts'
import { isReadOnly, isRefusal } from './errors.ts'

const DEFAULT_TABLE = 'concordat_witness'

/**
 * The witness rows of one PostgreSQL database: written inside branches, named by their gid, checked and removed by coordinators.
 * A transaction number proves a commit without them. What only they show is that a failover lost a branch which was acknowledged.
 */
export class PostgresWitness {
  /** With its schema. */
  readonly name: string
  readonly #resource: string
  /** With its schema, because applications set the search path. */
  readonly #table: string

  private constructor(resource: string, name: string) {
    this.#resource = resource
    this.name = name
    this.#table = name
      .split('.')
      .map((part) => `"${part}"`)
      .join('.')
  }

  /** @param option `witness` of `postgres()`. @throws ResourceMisconfiguredError */
  static of(resource: string, option: boolean | string | undefined): PostgresWitness | undefined {
    if (option === undefined || option === false) return undefined
    const name = option === true ? DEFAULT_TABLE : option
    if (!/^\w{1,63}(\.\w{1,63})?$/.test(name)) {
      const what = `the witness table's name ${JSON.stringify(name)} is not a plain one such as app.witness.`
      throw new ResourceMisconfiguredError(resource, what)
    }
    return new PostgresWitness(resource, name.includes('.') ? name : `public.${name}`)
  }

  /** Makes the table when there is none. @throws ResourceMisconfiguredError when branches of this user could not write to it */
  ensure(run: Run): Promise<void> {
    return this.#ensure(run, async () => void (await run(`EXPLAIN ${this.insertion('' as Gid)}`)))
  }

  /** For coordinators, which need no right to write rows. */
  async check(run: Run): Promise<readonly SetupProblem[]> {
    try {
      await this.#ensure(run, () => this.tryDeletion(run))
      return []
    } catch (error) {
      if (!(error instanceof ResourceMisconfiguredError)) throw error
      return [{ severity: 'warning', what: 'witnessUnusable', message: error.message }]
    }
  }

  /** Whether this user may find and remove rows: to explain a statement takes the rights that it takes to run it. @throws the refusal */
  async tryDeletion(run: Run): Promise<void> {
    await run(`EXPLAIN DELETE FROM ${this.#table} WHERE gid = ''`)
  }

  async isThere(run: Run): Promise<boolean> {
    return (await run(`SELECT to_regclass('${this.#table}') IS NOT NULL AS found`)).rows[0]?.found === true
  }

  /** Whether this user may make the table. */
  async mayMake(run: Run): Promise<boolean> {
    const [schema] = this.name.split('.')
    const found = `SELECT coalesce(has_schema_privilege(to_regnamespace('"${schema}"')::oid, 'CREATE'), false) AS may`
    return (await run(found)).rows[0]?.may === true
  }

  /** SQL that leaves the branch's row, inside the branch. A gid has only [A-Za-z0-9_-]: it can't leave its quotes. */
  insertion(gid: Gid): string {
    return `INSERT INTO ${this.#table} (gid) VALUES ('${gid}')`
  }

  async saw(run: Run, gid: Gid): Promise<boolean> {
    return (await this.present(run, [gid])).length > 0
  }

  /** Those of `gids` that have a row. */
  async present(run: Run, gids: readonly Gid[]): Promise<readonly Gid[]> {
    if (!(await this.isThere(run))) return []
    const missing = await this.#missing(run, gids)
    return gids.filter((gid) => !missing.includes(gid))
  }

  /** Removes the rows of transactions of `cluster` made before `beforeMs`. A gid begins with the time of its txid. */
  async forget(run: Run, cluster: ClusterId, beforeMs: number): Promise<void> {
    if (!(await this.isThere(run))) return
    const prefix = `${GID_PREFIX}${cluster}_`
    const time = Math.floor(beforeMs).toString(16).padStart(12, '0')
    const bound = `${prefix}${time.slice(0, 8)}-${time.slice(8)}`
    await run(`DELETE FROM ${this.#table} WHERE gid >= '${prefix}' AND gid < '${bound}'`)
  }

  /** @param call does something in a session */
  rows(call: <T>(work: (run: Run) => Promise<T>) => Promise<T>): WitnessRows {
    return {
      serverRun: () =>
        call(async (run) => String((await run('SELECT pg_postmaster_start_time()::text AS run')).rows[0]?.run)),
      missing: (gids) => call((run) => this.#missing(run, gids)),
    }
  }

  async #missing(run: Run, gids: readonly Gid[]): Promise<readonly Gid[]> {
    const asked = `unnest('{${gids.join(',')}}'::text[]) AS asked (gid)`
    const { rows } = await run(
      `SELECT gid FROM ${asked} WHERE NOT EXISTS (SELECT FROM ${this.#table} AS kept WHERE kept.gid = asked.gid)`,
    )
    return rows.map(({ gid }) => String(gid) as Gid)
  }

  async #ensure(run: Run, tryRights: () => Promise<void>): Promise<void> {
    try {
      if (!(await this.isThere(run))) await this.#make(run)
      await tryRights()
    } catch (refusal) {
      if (!isRefusal(refusal) || isReadOnly(refusal)) throw refusal
      const what = `the witness table ${this.name} can't be used (${(refusal as Error).message}). Let a user that may create it do so, and grant SELECT, INSERT and DELETE on it to this one; or leave witness out.`
      throw new ResourceMisconfiguredError(this.#resource, what, { cause: refusal })
    }
  }

  /** Its order is that of the gids' bytes, and so that of their times. */
  async #make(run: Run): Promise<void> {
    await run(`CREATE TABLE IF NOT EXISTS ${this.#table} (gid text COLLATE "C" PRIMARY KEY)`).catch(async (refusal) => {
      // Two that make it at the same time: one of them fails all the same.
      if (!isRefusal(refusal) || !(await this.isThere(run))) throw refusal
    })
  }
}
