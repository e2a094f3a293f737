import { type ClusterId, RecentMap, sleep, type Txid, waitAtMost } from '../../base/index.ts'
import { type AnyResource, DecisionTablesError, detached } from '../../databases/sql/index.ts'
import type { InquireRequest, Knowledge, OutcomeSource, Reply } from '../../protocol/index.ts'
import { DEFAULTS } from '../defaults.ts'
import { findBranch } from '../outcomes.ts'
import { DECIDING_CLUSTER, isDecidingCluster } from './clusters.ts'
import { refusalOf } from './decider.ts'
import { Deciders } from './deciders.ts'
import type { Verdict } from './decisions.ts'
import { DeferredRows } from './deferred-rows.ts'
import type { DecidingParts, DecidingSettings } from './options.ts'
import { Recovery } from './recovery.ts'
import { type Place, placesIn } from './row-names.ts'
import { Servers } from './servers.ts'
import { Services } from './services/services.ts'

/**
 * How far a claim reaches beyond the newest txid. A busy process writes one in half of this time. A raw copy of the database also owns
 * the txids up to this long after it was taken.
 */
export const CLAIM_LEAD_MS = 2_000
const RETRY_MS = 100
/** How long a question that changes nothing waits for the other deciding databases, after one has answered. */
const PATIENCE_MS = 1_000

const KNOWLEDGE: Readonly<Record<Verdict, Knowledge>> = {
  committed: { kind: 'committed' },
  aborted: { kind: 'aborted', reason: 'presumed', participant: undefined },
  forgotten: { kind: 'forgotten' },
  undecided: { kind: 'preparing' },
  foreign: { kind: 'unknown' },
  otherHistory: { kind: 'unknown' },
}

/** Asks the deciding databases for outcomes. `DecidingBranch` makes the decisions. */
export class DecisionClient implements OutcomeSource {
  readonly settings: DecidingSettings
  readonly databases: readonly AnyResource<unknown>[]
  readonly deciders: Deciders
  readonly services: Services
  readonly recovery: Recovery
  readonly deferredRows: DeferredRows
  readonly #parts: DecidingParts
  readonly #servers: Servers
  readonly #unreserve: readonly ((() => void) | undefined)[]
  /** The clusters of this process's transactions whose COMMIT got no answer. */
  readonly #clusters = new RecentMap<Txid, ClusterId>(1_000)
  #isClosed = false

  constructor(parts: DecidingParts) {
    const { settings } = parts
    this.#parts = parts
    this.settings = settings
    this.databases = settings.resources
    this.deciders = new Deciders({ ...parts, isClosed: () => this.#isClosed })
    this.#servers = new Servers(settings)
    this.services = new Services(parts, this.deciders)
    this.recovery = new Recovery({ ...parts, deciders: this.deciders, servers: this.#servers, services: this.services })
    this.deferredRows = new DeferredRows(parts.clock)
    // Otherwise every session of a pool could be waiting for the very branch that recovery must end.
    this.#unreserve = settings.needsClaims ? settings.resources.map((resource) => resource.reserveSession?.()) : []
  }

  get searchable(): Servers['searchable'] {
    const { services } = this
    const inServices = services.all.map((service) => {
      return { name: service.name, inDoubt: { list: () => services.list(service) } }
    })
    return [...this.#servers.searchable, ...inServices]
  }

  async clusterId(): Promise<ClusterId> {
    return DECIDING_CLUSTER
  }

  inquire({ txid, settle }: Pick<InquireRequest, 'txid' | 'settle'>, timeoutMs: number): Promise<Reply> {
    return this.#ask(() => (settle ? this.#reply(this.#inquire(txid)) : this.#progress(txid)), timeoutMs)
  }

  /** An inquiry by the transaction's own process, after a COMMIT without an answer. */
  inquireIn(cluster: ClusterId, txid: Txid, timeoutMs: number): Promise<Reply> {
    this.#clusters.set(txid, cluster)
    return this.inquire({ txid, settle: true }, timeoutMs)
  }

  /** An inquiry by the transaction's own process, which knows that it has aborted. Any process can then end its branches. */
  recordAbort(cluster: ClusterId, txid: Txid, timeoutMs: number): Promise<Reply> {
    // Until a transaction has chosen from a list, it has prepared nothing.
    const record = async (): Promise<Verdict> => this.deciders.decisionsOf(cluster)?.inquire(txid, true) ?? 'aborted'
    return this.#ask(() => this.#reply(record()), timeoutMs)
  }

  /** See `Decisions.noteCommit`. */
  noteCommit(cluster: ClusterId, txid: Txid): void {
    this.deciders.decisionsOf(cluster)?.noteCommit(txid)
  }

  /** See `Decisions.recorded`. */
  recorded(txid: Txid, timeoutMs: number, mayFence: boolean): Promise<Reply> {
    const { only } = this.deciders
    return this.#ask(
      () => this.#reply(only?.single.recorded(txid, mayFence) ?? this.#recordedAnywhere(txid)),
      timeoutMs,
    )
  }

  async close(): Promise<void> {
    this.#isClosed = true
    const running = [this.recovery.close(), ...this.deciders.known.map((decider) => decider.idle())]
    await waitAtMost(this.#parts.clock, DEFAULTS.backoffMaxMs, Promise.all(running))
    await this.services.close()
    for (const unreserve of this.#unreserve) unreserve?.()
  }

  async #ask(question: () => Promise<Reply>, timeoutMs: number): Promise<Reply> {
    const { clock } = this.#parts
    const dueMs = clock.monotonicMs() + timeoutMs
    for (;;) {
      const asking = detached(question).catch(refusalOf)
      const reply = await waitAtMost(clock, Math.max(1, dueMs - clock.monotonicMs()), asking)
      if (reply === undefined)
        return refusalOf(new Error(`"${this.deciders.names}" did not answer within ${timeoutMs} ms`))
      const mayRepeat = reply.kind === 'refused' && reply.retryable && !this.#isClosed
      if (!mayRepeat || clock.monotonicMs() + RETRY_MS >= dueMs) return reply
      await sleep(clock, RETRY_MS)
    }
  }

  async #reply(asking: Promise<Verdict>): Promise<Reply> {
    const verdict = await asking.catch((error) => this.#unlessOptional(error))
    return { kind: 'outcome', outcome: KNOWLEDGE[verdict ?? 'foreign'] }
  }

  /** Only the database that decides a transaction may presume its abort. In a list, only its process or a branch tells which that is. */
  async #inquire(txid: Txid): Promise<Verdict> {
    const { deciders } = this
    const known = deciders.only?.cluster ?? this.#clusters.get(txid)
    if (known !== undefined) return deciders.inquirerOf(known).inquire(txid)
    const search = findBranch(
      this.searchable,
      undefined,
      (each) => each.txid === txid && isDecidingCluster(each.cluster),
    )
    const branch = await waitAtMost(this.#parts.clock, PATIENCE_MS, search)
    return branch === undefined ? this.#recordedAnywhere(txid) : deciders.inquirerOf(branch.cluster).inquire(txid)
  }

  /** A commit row or a proven abort row holds in every cluster. */
  async #recordedAnywhere(txid: Txid): Promise<Verdict> {
    return (await this.deciders.findRow(txid))?.decider.single.inquire(txid) ?? 'undecided'
  }

  /** Finds the databases and services in which a committed transaction may still be prepared. Changes nothing. */
  async #progress(txid: Txid): Promise<Reply> {
    const found = await this.deciders.findRow(txid, PATIENCE_MS).catch((error) => this.#unlessOptional(error))
    // Without a row the caller searches its databases, because a fleet may have decided the transaction.
    if (found?.row.isCommitted !== true) return { kind: 'outcome', outcome: { kind: 'unknown' } }
    const ifPrepared = async ({ resource: name, tenant }: Place): Promise<readonly string[]> => {
      const service = this.services.of(name)
      if (service !== undefined)
        return (await this.services.confirm(service, found.decider, [found.row])).prepared.map(() => name)
      const resource = this.settings.resources.find((each) => each.name === name)
      const branches = await resource?.inDoubt.list(undefined, { isWholeServer: tenant !== undefined })
      return branches?.some((branch) => branch.txid === txid) === false ? [] : [tenant ?? name]
    }
    const uncommitted = (await Promise.all(placesIn(found.row.others).map(ifPrepared))).flat()
    return { kind: 'outcome', outcome: KNOWLEDGE.committed, uncommitted }
  }

  #unlessOptional(error: unknown): undefined {
    if (this.settings.needsClaims || !(error instanceof DecisionTablesError)) throw error
    return undefined
  }
}
