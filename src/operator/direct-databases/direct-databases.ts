import { ConfigError, parseGid, systemClock, type Txid, toError, txidTimeMs } from '../../base/index.ts'
import { withCommittedSiblings, withTimeout } from '../../coordinator/admin/index.ts'
import type { InDoubtBranch, InDoubtResource } from '../../coordinator/admin-api/index.ts'
import { SettleBusyError, SettleNotPreparedError, SettleUnfinishedError } from '../../coordinator/admin-api/index.ts'
import { databaseLocationOf, readDatabaseUrl } from '../../coordinator/config/index.ts'
import { reportOf } from '../../coordinator/participants/index.ts'
import { resourceFromUrl } from '../../databases/from-url.ts'
import type {
  AnyResource,
  BranchInDoubt,
  InDoubtReport,
  PreparedBranches,
  SettleResult,
} from '../../databases/sql/index.ts'
import type { Decision } from '../../protocol/index.ts'
import { untilOrphanMs } from '../../protocol/index.ts'

/** The prepared branches of every cluster in some databases. */
export interface DirectAnswer {
  /** Those that are old enough to be orphans, the oldest first. */
  readonly branches: readonly InDoubtBranch[]
  readonly branchCount: number
  /** Branches too young to be orphans. They may belong to running transactions. */
  readonly young: readonly { readonly txid: Txid; readonly waitMs: number }[]
  readonly resources: readonly InDoubtResource[]
}

/** A database. `open` names it `host:port/database`. */
type Database = Pick<AnyResource<unknown>, 'name' | 'kind' | 'inDoubt' | 'inspection'>

interface DatabaseReport {
  readonly database: Database
  readonly report: InDoubtReport
  readonly error: string | undefined
}

/** Lists and settles orphans without a coordinator: for an embedded coordinator, or when the fleet is lost. */
export class DirectDatabases {
  readonly #databases: readonly Database[]
  readonly #waitMs: number

  constructor(databases: readonly Database[], waitMs: number) {
    this.#databases = databases
    this.#waitMs = waitMs
  }

  /**
   * Connections are opened on first use.
   *
   * @param waitMs how long to wait for each answer
   * @throws ConfigError, ResourceMisconfiguredError, DriverMissingError
   */
  static async open(given: readonly string[], waitMs: number): Promise<DirectDatabases> {
    const urls = given.map((text, at) => {
      const url = readDatabaseUrl(text)
      // The URL may contain a password, so the message does not repeat it.
      if (url === undefined)
        throw new ConfigError(`--database number ${at + 1} is not a URL; use postgres://… or mysql://…`)
      return url
    })
    const places = new Map(urls.map((url) => [databaseLocationOf(url), url]))
    const opened = [...places].map(async ([place, url], at): Promise<Database> => {
      const { kind, inDoubt, inspection } = await resourceFromUrl(url, { name: `database-${at + 1}`, witness: true })
      return { name: place, kind, inDoubt, ...(inspection !== undefined && { inspection }) }
    })
    return new DirectDatabases(await Promise.all(opened), waitMs)
  }

  /** @param only lists the branches of this transaction alone */
  async list(
    limit: number,
    only?: { readonly txid: Txid; readonly cluster?: string | undefined },
  ): Promise<DirectAnswer> {
    const nowMs = systemClock.wallMs()
    const reports = await Promise.all(
      this.#databases.map((database) => this.#reportOf(database, () => database.inspection!.inDoubt(undefined))),
    )
    const all = distinctBranches(reports, nowMs).filter(
      ({ txid, gid }) =>
        only === undefined ||
        (txid === only.txid && (only.cluster === undefined || only.cluster === parseGid(gid)?.cluster)),
    )
    const waitMsOf = ({ txid, ageMs }: InDoubtBranch): number =>
      untilOrphanMs({ txid, preparedMs: ageMs, nowMs, startedMs: nowMs })
    const old = all.filter((branch) => waitMsOf(branch) === 0).sort((a, b) => b.ageMs - a.ageMs)
    const evidence = { resources: this.#databases, clock: systemClock }
    return {
      branches: await withCommittedSiblings(old.slice(0, limit), evidence, this.#waitMs),
      branchCount: old.length,
      young: all.map((branch) => ({ txid: branch.txid, waitMs: waitMsOf(branch) })).filter(({ waitMs }) => waitMs > 0),
      resources: reports.map((each) => describeDatabase(each, all)),
    }
  }

  /** Settles a listed branch. @throws SettleBusyError, SettleNotPreparedError, SettleUnfinishedError */
  settle(branch: InDoubtBranch, action: Decision): Promise<void> {
    const { name, inDoubt } = this.#databases.find(({ name }) => name === branch.resource)!
    return confirmEnd(branch, withTimeout(systemClock, this.#waitMs, name, endIn(inDoubt, branch, action)))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.allSettled(this.#databases.map(({ inDoubt }) => inDoubt.close()))
  }

  async #reportOf(database: Database, inspect: () => Promise<InDoubtReport>): Promise<DatabaseReport> {
    try {
      const report = await withTimeout(systemClock, this.#waitMs, 'it', inspect())
      return { database, report, error: undefined }
    } catch (thrown) {
      return {
        database,
        report: reportOf([]),
        error: toError(thrown).message.replace(/"database-\d+"/, `"${database.name}"`),
      }
    }
  }
}

export function endIn(inDoubt: PreparedBranches, { gid }: InDoubtBranch, action: Decision): Promise<SettleResult> {
  return inDoubt[action](parseGid(gid)!)
}

/** @throws SettleBusyError, SettleNotPreparedError, SettleUnfinishedError */
export async function confirmEnd({ gid, resource }: InDoubtBranch, ending: Promise<SettleResult>): Promise<void> {
  const { kind } = await ending.catch((cause: unknown) => {
    const what = `${resource} did not confirm that the branch ended (${toError(cause).message})`
    throw new SettleUnfinishedError(`${what}. Repeat the command to see whether it is still prepared.`, { cause })
  })
  if (kind === 'busy')
    throw new SettleBusyError(
      `the session that prepared ${gid} is still connected to ${resource}, so its application still runs. Nothing was changed.`,
    )
  if (kind === 'unknownGid')
    throw new SettleNotPreparedError(`another process has just ended ${gid}. Nothing was changed.`)
}

/** A MySQL server lists its branches in each of its databases. */
function distinctBranches(reports: readonly DatabaseReport[], nowMs: number): InDoubtBranch[] {
  const found = new Map<string, InDoubtBranch>()
  for (const { database, report } of reports) {
    for (const branch of report.otherClusters ?? [])
      if (!found.has(branch.gid)) found.set(branch.gid, toView(database.name, branch, nowMs))
  }
  return [...found.values()]
}

/** The report counts the branches of all clusters as foreign, but the answer does not. */
function describeDatabase(
  { database, report, error }: DatabaseReport,
  branches: readonly InDoubtBranch[],
): InDoubtResource {
  const { here, elsewhere } = report.foreign
  const hint = `other databases of its server have ${elsewhere} prepared transactions; only those of the databases that you name are listed`
  const foreign = { here: here - (report.otherClusters?.length ?? 0), elsewhere }
  const notes = elsewhere === 0 ? report.notes : [...report.notes, hint]
  const inDoubt = branches.filter(({ resource }) => resource === database.name).length
  return resourceView(database, { ...report, foreign, notes }, error, inDoubt)
}

export function resourceView(
  { name, kind }: Pick<InDoubtResource, 'name' | 'kind'>,
  { slots, foreign, unattributed, notes, refusal }: InDoubtReport,
  error: string | undefined,
  inDoubt: number,
): InDoubtResource {
  return { name, kind, inDoubt, slots, foreign, unattributed, notes, error, resolverError: refusal }
}

export function toView(
  resource: string,
  { cluster: _, ageMs, ...branch }: BranchInDoubt,
  nowMs: number,
): InDoubtBranch {
  return {
    ...branch,
    resource,
    endedBy: 'coordinators',
    isListed: true,
    ageMs: Math.round(Math.max(0, ageMs ?? nowMs - txidTimeMs(branch.txid))),
    ageIsBound: ageMs === undefined,
    decision: { kind: 'unknown' },
    guarded: true,
    orphan: true,
  }
}
