import { ConfigError, parseGid, systemClock, type Txid, toError, txidTimeMs } from '../../base/index.ts'
import { withCommittedSiblings, withTimeout } from '../../coordinator/admin/index.ts'
import type { InDoubtBranch, InDoubtResource } from '../../coordinator/admin-api/index.ts'
import { SettleBusyError, SettleNotPreparedError, SettleUnfinishedError } from '../../coordinator/admin-api/index.ts'
import { databaseLocationOf, readDatabaseUrl } from '../../coordinator/config/index.ts'
import { reportOf } from '../../coordinator/participants/index.ts'
import { resourceFromUrl } from '../../databases/from-url.ts'
import type { BranchInDoubt, InDoubtReport, Resource } from '../../databases/sql/index.ts'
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

/** A database, named `host:port/database`. */
type Database = Pick<Resource<unknown>, 'name' | 'kind' | 'inDoubt' | 'inspection'>

/** Lists and settles orphans without a coordinator: for an embedded coordinator, or when the fleet is lost. */
export class DirectDatabases {
  readonly #databases: readonly Database[]
  readonly #waitMs: number

  private constructor(databases: readonly Database[], waitMs: number) {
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
    const reports = await Promise.all(this.#databases.map((database) => this.#reportOf(database)))
    // A MySQL server lists its branches in each of its databases.
    const found = new Map<string, InDoubtBranch>()
    for (const { database, report } of reports) {
      for (const branch of report.otherClusters ?? [])
        if (!found.has(branch.gid)) found.set(branch.gid, toView(database.name, branch, nowMs))
    }
    const all = [...found.values()].filter(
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
      resources: reports.map(({ database: { name, kind }, report, error }) => {
        const { slots, foreign, unattributed, notes, otherClusters = [] } = report
        const inDoubt = all.filter(({ resource }) => resource === name).length
        const elsewhere =
          foreign.elsewhere === 0
            ? []
            : [
                `other databases of its server have ${foreign.elsewhere} prepared transactions; only those named with --database are listed`,
              ]
        const others = { ...foreign, here: foreign.here - otherClusters.length }
        return {
          name,
          kind,
          inDoubt,
          slots,
          foreign: others,
          unattributed,
          notes: [...notes, ...elsewhere],
          error,
          resolverError: undefined,
        }
      }),
    }
  }

  /** Settles a branch that `list` returned. @throws SettleBusyError, SettleNotPreparedError, SettleUnfinishedError */
  async settle({ gid, resource }: InDoubtBranch, action: Decision): Promise<void> {
    const { inDoubt } = this.#databases.find(({ name }) => name === resource)!
    const identity = parseGid(gid)!
    const ending = action === 'commit' ? inDoubt.commit(identity) : inDoubt.abort(identity)
    const { kind } = await withTimeout(systemClock, this.#waitMs, resource, ending).catch((cause: unknown) => {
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

  async close(): Promise<void> {
    await Promise.allSettled(this.#databases.map(({ inDoubt }) => inDoubt.close()))
  }

  async #reportOf(
    database: Database,
  ): Promise<{ readonly database: Database; readonly report: InDoubtReport; readonly error: string | undefined }> {
    try {
      const report = await withTimeout(systemClock, this.#waitMs, 'it', database.inspection!.inDoubt(undefined))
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

function toView(resource: string, { cluster: _, ageMs, ...branch }: BranchInDoubt, nowMs: number): InDoubtBranch {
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
