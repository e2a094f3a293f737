import type { Clock, ClusterId, Gid } from '../../base/index.ts'
import { withoutWitnessMark, withWitnessMark } from '../../protocol/index.ts'
import type { BranchIdentity, SetupProblem, WitnessRows } from '../sql/index.ts'
import type { Run } from './driver.ts'
import { isOutOfReach, isReadOnly, isRefusal } from './errors.ts'
import { serverRun } from './server-run.ts'
import { NO_LIMIT } from './session-overrides.ts'
import { DEFAULT_TABLE, WitnessTable } from './witness-table.ts'

/** The evidence of earlier releases, which does not tell the table. */
const OLD_TOKEN = 'witness'
const TOKEN = /^witness:(.{1,64}\.\w{1,64})$/
/** Leaves the table's usual name out of the mark: the coordinators keep the marks of finished transactions. */
const USUAL = new RegExp(`(?<=\\.)${DEFAULT_TABLE}$`)
/** How long branches go without rows before the table is tried again, milliseconds. */
const RETRY_MS = 60_000

/** What it costs to have none. */
export const WITHOUT_ROWS =
  'Without witness rows no trace tells how a branch ended when its application dies between the commit and its acknowledgement: an operator must find out.'

/** The table in which a branch has left its row, and the evidence that names it. */
export interface WitnessRow {
  readonly table: WitnessTable
  readonly token: string
}

/**
 * Witness rows of one database: written by applications, read and removed by coordinators.
 *
 * Left out, the option means: rows wherever the table is there or can be made. Asked for (`true` or a name), a table that can't be
 * used is an error.
 */
export class Witness {
  readonly table: WitnessTable
  readonly isAskedFor: boolean
  readonly #resource: string
  readonly #clock: Clock
  #row: WitnessRow | undefined
  #offUntilMs = Number.NEGATIVE_INFINITY
  #hasWarned = false

  /** @throws ResourceMisconfiguredError */
  constructor(resource: string, option: true | string | undefined, clock: Clock) {
    this.table = WitnessTable.named(resource, option ?? true)
    this.isAskedFor = option !== undefined
    this.#resource = resource
    this.#clock = clock
  }

  /** Where branches of this process leave their rows; undefined where they can't. Makes the table when there is none. */
  async rowFor(run: Run): Promise<WitnessRow | undefined> {
    if (this.#row !== undefined || this.#clock.monotonicMs() < this.#offUntilMs) return this.#row
    try {
      await this.table.ensure(run)
      if (!this.isAskedFor) await this.table.tryInsert(run)
      const name = await this.#fullName(run)
      // With its database, because the application may send USE in the branch.
      this.#row = { table: new WitnessTable(name), token: withWitnessMark(`witness:${name}`, name.replace(USUAL, '')) }
    } catch (refusal) {
      if (this.isAskedFor || !isRefusal(refusal) || isReadOnly(refusal)) throw refusal
      this.#offUntilMs = this.#clock.monotonicMs() + RETRY_MS
      this.#warn(refusal)
    }
    return this.#row
  }

  /** Makes the table when there is none, for applications that may not. */
  async check(run: Run): Promise<readonly SetupProblem[]> {
    try {
      await this.table.ensure(run)
      if (!this.isAskedFor) await this.table.tryAll(run)
      return []
    } catch (refusal) {
      if (this.isAskedFor || !isRefusal(refusal)) throw refusal
      return [{ severity: 'warning', what: 'witnessOff', message: this.#explain(refusal) }]
    }
  }

  /** The table is gone, or a right to it: the next branch looks again. */
  lookAgain(): void {
    this.#row = undefined
  }

  /**
   * Whether the branch was committed; undefined when nothing proves it. A missing row is proof only where the branch is known to
   * have written one.
   */
  async saw(run: Run, gid: Gid, identity: BranchIdentity, token: string | undefined): Promise<boolean | undefined> {
    const named = TOKEN.exec(withoutWitnessMark(token) ?? token ?? '')?.[1]
    try {
      const found = await (named === undefined ? this.table : new WitnessTable(named)).saw(run, gid, identity)
      const hasWritten = named !== undefined || (this.isAskedFor && token === OLD_TOKEN)
      return found === true || hasWritten ? found : undefined
    } catch (refusal) {
      if (this.isAskedFor || !isOutOfReach(refusal)) throw refusal
      return undefined
    }
  }

  /** The rows as the coordinators compare them with their log. @param call does something in a session */
  rows(call: <T>(work: (run: Run) => Promise<T>) => Promise<T>): WitnessRows {
    return {
      serverRun: () => call(serverRun),
      missing: (gids, table) =>
        call((run) => new WitnessTable(table.replace(/\.$/, `.${DEFAULT_TABLE}`)).missing(run, gids)),
    }
  }

  /** Removes old rows. Left to choose, applications use the table of their own default database: so each of these is looked at. */
  async forget(run: Run, cluster: ClusterId, beforeMs: number): Promise<void> {
    if (this.isAskedFor) {
      if (await this.table.isThere(run)) await this.table.forget(run, cluster, beforeMs)
      return
    }
    const rows = await run(
      `SELECT table_schema AS place FROM information_schema.tables WHERE table_name = '${DEFAULT_TABLE}' ${NO_LIMIT}`,
    )
    for (const { place } of rows) {
      await new WitnessTable(`${String(place)}.${DEFAULT_TABLE}`).forget(run, cluster, beforeMs).catch((refusal) => {
        if (!isOutOfReach(refusal)) throw refusal
      })
    }
  }

  async #fullName(run: Run): Promise<string> {
    const { name } = this.table
    return name.includes('.') ? name : `${String((await run('SELECT DATABASE() AS name'))[0]?.name)}.${name}`
  }

  #warn(refusal: unknown): void {
    if (this.#hasWarned) return
    this.#hasWarned = true
    const message = `database "${this.#resource}": ${this.#explain(refusal)}`
    process.emitWarning(message, { type: 'ConcordatWarning' })
  }

  #explain(refusal: unknown): string {
    return `the table ${this.table.name} can't be used (${(refusal as Error).message}). ${WITHOUT_ROWS} Grant SELECT, INSERT, UPDATE, DELETE and CREATE on it to this user, or set witness: false.`
  }
}
