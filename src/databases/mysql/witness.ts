import type { ClusterId, Gid } from '../../base/index.ts'
import { withoutWitnessMark, withWitnessMark } from '../../protocol/index.ts'
import type { BranchIdentity, BranchPlace, SetupProblem, WitnessRows } from '../sql/index.ts'
import { ResourceMisconfiguredError } from '../sql/index.ts'
import { isInaccessible, isRefusal } from './errors.ts'
import { NO_LIMIT } from './own-statements.ts'
import type { Run } from './shapes.ts'
import { DEFAULT_WITNESS_TABLE, WitnessTable } from './witness-table.ts'
import { readUncommitted } from './xa.ts'

/** The evidence of earlier releases, which does not name the table. */
const OLD_TOKEN = 'witness'
const TOKEN = /^witness:(.{1,64}\.\w{1,64})$/
/** Omits the default table name from the mark, because the coordinators keep the marks of finished transactions. */
const DEFAULT_NAME = new RegExp(`(?<=\\.)${DEFAULT_WITNESS_TABLE}$`)
const ADVICE = 'Grant SELECT, INSERT, UPDATE, DELETE and CREATE on it to this user, or set witness: false.'

/** Explains the consequence of having no witness rows. */
export const WITHOUT_ROWS =
  'Without witness rows nothing records how a branch ended when its application dies between the commit and its acknowledgement: an operator must find out.'

/** The table in which a branch wrote its row, and the evidence that names it. */
export interface WitnessRow {
  readonly table: WitnessTable
  readonly token: string
}

/**
 * Witness rows of one database: written by applications, read and removed by coordinators.
 *
 * Without the option, each application uses the table of its own default database. So a coordinator may lack access to some.
 */
export class Witness {
  readonly table: WitnessTable
  /** Whether the option is set. Then coordinators must be able to use the table too. */
  readonly isRequired: boolean
  readonly #resource: string
  #row: WitnessRow | undefined

  /** @throws ResourceMisconfiguredError */
  constructor(resource: string, option: true | string | undefined) {
    this.table = WitnessTable.named(resource, option ?? true)
    this.isRequired = option !== undefined
    this.#resource = resource
  }

  /** The table for this process's witness rows. Creates it if it is missing. @throws ResourceMisconfiguredError */
  async rowFor(run: Run): Promise<WitnessRow> {
    if (this.#row !== undefined) return this.#row
    await this.table.ensure(run).catch((refusal) => {
      throw isInaccessible(refusal) ? unusableTable(this.#resource, this.table, refusal) : refusal
    })
    const name = await this.#fullName(run)
    // With its database, because the application may send USE in the branch.
    const token = withWitnessMark(`witness:${name}`, name.replace(DEFAULT_NAME, ''))
    this.#row = { table: new WitnessTable(name), token }
    return this.#row
  }

  /** The evidence of a branch that a caller of the gateway has prepared; undefined if it has written no row. */
  async tokenOf(run: Run, gid: Gid): Promise<string | undefined> {
    const { table, token } = await this.rowFor(run)
    return (await readUncommitted(run, () => table.present(run, [gid]))).length > 0 ? token : undefined
  }

  /** Creates a missing table, because applications may lack the privilege. */
  async check(run: Run): Promise<readonly SetupProblem[]> {
    try {
      await this.table.ensure(run)
      if (!this.isRequired) await this.table.tryAll(run)
      return []
    } catch (refusal) {
      if (this.isRequired && isInaccessible(refusal)) throw unusableTable(this.#resource, this.table, refusal)
      if (this.isRequired || !isRefusal(refusal)) throw refusal
      return [{ severity: 'warning', what: 'witnessOff', message: this.#explain(refusal) }]
    }
  }

  /** Makes the next branch check the table again, after it was dropped or a privilege was revoked. */
  invalidate(): void {
    this.#row = undefined
  }

  /**
   * Whether the branch was committed; undefined when nothing proves it. A missing row is proof only where the branch is
   * known to have written one.
   */
  async provesCommit(
    run: Run,
    gid: Gid,
    identity: BranchIdentity,
    token: string | undefined,
  ): Promise<boolean | undefined> {
    const named = tableIn(token)
    try {
      const found = await (named ?? this.table).provesCommit(run, gid, identity)
      const hasWritten = named !== undefined || (this.isRequired && token === OLD_TOKEN)
      return found === true || hasWritten ? found : undefined
    } catch (refusal) {
      if (this.isRequired || !isInaccessible(refusal)) throw refusal
      return undefined
    }
  }

  /** The table of a branch. Without a token it is this database's table, or the one of the same name in `database`. */
  tableOf({ token, database }: BranchPlace): WitnessTable {
    const { name } = this.table
    const isElsewhere = database !== undefined && !name.includes('.')
    return tableIn(token) ?? (isElsewhere ? new WitnessTable(`${database}.${name}`) : this.table)
  }

  /** The rows for a comparison with the decisions. @param call runs work in a session */
  rows(call: <T>(work: (run: Run) => Promise<T>) => Promise<T>): WitnessRows {
    return {
      serverRun: () => call(serverRun),
      missing: (gids, table) =>
        call((run) => new WitnessTable(table.replace(/\.$/, `.${DEFAULT_WITNESS_TABLE}`)).missing(run, gids)),
      page: (range) =>
        call((run) =>
          this.table.page(run, range).catch((refusal) => {
            if (this.isRequired || !isInaccessible(refusal)) throw refusal
            return undefined
          }),
        ),
      horizonMs: (cluster) =>
        call(async (run) => ((await this.table.exists(run)) ? this.table.horizonMs(run, cluster) : 0)),
    }
  }

  /**
   * Removes old rows. By default each application uses the table in its own default database, so all of those are
   * swept, unless `isOwnOnly`.
   */
  async forget(run: Run, cluster: ClusterId, beforeMs: number, isOwnOnly = false): Promise<void> {
    if (this.isRequired) {
      if (await this.table.exists(run)) await this.table.forget(run, cluster, beforeMs)
      return
    }
    const own = isOwnOnly ? 'AND table_schema = DATABASE()' : ''
    const rows = await run(
      `SELECT table_schema AS place FROM information_schema.tables WHERE table_name = '${DEFAULT_WITNESS_TABLE}' ${own} ${NO_LIMIT}`,
    )
    for (const { place } of rows) {
      await new WitnessTable(`${String(place)}.${DEFAULT_WITNESS_TABLE}`)
        .forget(run, cluster, beforeMs)
        .catch((refusal) => {
          if (!isInaccessible(refusal)) throw refusal
        })
    }
  }

  async #fullName(run: Run): Promise<string> {
    const { name } = this.table
    return name.includes('.') ? name : `${String((await run('SELECT DATABASE() AS name'))[0]?.name)}.${name}`
  }

  #explain(refusal: unknown): string {
    return `the table ${this.table.name} can't be used (${(refusal as Error).message}). ${WITHOUT_ROWS} ${ADVICE}`
  }
}

/** The error for a witness table that is needed, but that this user can't use. */
export function unusableTable(resource: string, table: WitnessTable, cause: unknown): Error {
  const what = `the witness table ${table.name} can't be used (${(cause as Error).message}). ${ADVICE}`
  return new ResourceMisconfiguredError(resource, what, { cause })
}

function tableIn(token: string | undefined): WitnessTable | undefined {
  const name = TOKEN.exec(withoutWitnessMark(token) ?? token ?? '')?.[1]
  return name === undefined ? undefined : new WitnessTable(name)
}

/** Both values refer to the start of the statement, so their difference is exact, and the same in every session. */
const startedIn = (schema: string): string =>
  `SELECT UNIX_TIMESTAMP() - variable_value AS started, @@hostname AS host, @@port AS port, @@read_only AS is_replica FROM ${schema}.global_status WHERE variable_name = 'UPTIME' LIMIT 1`

/**
 * Identifies one run of a server, unless two began within the same second. A promotion begins another. MariaDB and MySQL keep the uptime in
 * different schemas.
 */
export async function serverRun(run: Run): Promise<string> {
  const rows = await run(startedIn('information_schema')).catch((refusal) => {
    if (!isRefusal(refusal)) throw refusal
    return run(startedIn('performance_schema'))
  })
  const { started, host, port, is_replica } = rows[0] ?? {}
  return `${String(host)}:${String(port)} since ${String(started)} ${String(is_replica)}`
}
