import { resolve } from 'node:path'
import { awake, parseClusterId, withPoints } from '../../base/index.ts'
import { type BranchTicket, parseBranchTicket } from '../../protocol/index.ts'
import { JOURNAL_POINTS } from '../crash-points.ts'
import type { BranchKey } from '../endpoint/branch-key.ts'
import { randomIdBytes, randomNumber } from '../seams.ts'
import { BranchManager } from './branch-manager.ts'
import type { ServiceHandlers } from './handlers.ts'
import type { CheckedInstanceOptions, InstanceOptions, InstanceSeams } from './instance-options.ts'
import type { Journal } from './journal.ts'
import { BRANCH_MANAGER_DEFAULTS } from './options.ts'
import { WalJournal } from './wal-journal.ts'

/** An open branch, for status pages. */
export interface OpenBranchView extends BranchKey {
  /** `joined`: has not voted; `inDoubt`: voted and waits for the decision; `ending`: carries out the decision. */
  readonly state: 'joined' | 'preparing' | 'inDoubt' | 'ending'
}

/** An instance's branches, and `failed` of ServiceInstance. */
export interface OpenedInstance {
  readonly manager: BranchManager
  readonly failed: Promise<Error>
}

/** The common interface of a service's instances, with or without a URL. */
export class ServiceInstance<Sql> {
  /** Resolves with a fatal error of the journal. The instance stops voting: restart the process. */
  readonly failed: Promise<Error>
  readonly #manager: BranchManager
  readonly #endpoint: { close(): Promise<void> }
  #closing: Promise<void> | undefined

  /** @internal */
  constructor({ manager, failed }: OpenedInstance, endpoint: { close(): Promise<void> }) {
    this.#manager = manager
    this.#endpoint = endpoint
    this.failed = failed
  }

  /**
   * Runs the work of one call. First records on disk that this instance has the branch. Then runs `work`, which must
   * store its pending changes under `branch.gid` in one local transaction. PREPARE and decisions wait until it has
   * ended. If `work` throws, the branch can only abort, and this method throws the same error.
   *
   * With a journal in the service's database, `work` also gets `sql`, a client in the journal's local transaction.
   *
   * @param ticket the call's `concordat-tx` header, unchanged
   * @throws MalformedIdError, WrongTicketError if the call was meant for another service; nothing was changed
   * @throws BranchOverError if the transaction is ending or over; nothing was changed: refuse the call
   * @throws ParticipantBusyError if the instance refuses new branches; nothing was changed: refuse the call
   */
  async work<T>(ticket: string | BranchTicket, work: (branch: BranchKey, sql: Sql) => Promise<T> | T): Promise<T> {
    const parsed = typeof ticket === 'string' ? parseBranchTicket(ticket) : ticket
    return awake(this.#manager.parts.clock, () => this.#manager.work(parsed, (branch, sql) => work(branch, sql as Sql)))
  }

  /** The open branches of this instance. */
  open(): readonly OpenBranchView[] {
    return [...this.#manager.table.all()].map(({ key, phase }) => ({
      ...key,
      state: phase === 'voted' ? 'inDoubt' : phase,
    }))
  }

  /**
   * Refuses new branches, waits up to 10 s for running handlers, and disconnects. Branches in doubt stay in the
   * journal: the next start continues with them, and until then other instances can carry out their decisions.
   */
  close(): Promise<void> {
    this.#closing ??= awake(this.#manager.parts.clock, async () => {
      this.#manager.stop()
      await this.#endpoint.close()
      await this.#manager.close()
    })
    return this.#closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }
}

/** Opens an instance's journal and the branches in it. @throws what `WalJournal.open` and `SqlJournal.open` throw */
export async function openInstance<Sql>(
  instance: InstanceOptions<Sql>,
  { cluster, concurrency, logger }: CheckedInstanceOptions,
  isAskedAlone: boolean,
  seams: InstanceSeams,
): Promise<OpenedInstance> {
  const { clock, disk, later, journal: tuning } = seams
  const options = { ...BRANCH_MANAGER_DEFAULTS, concurrency }
  const shared = { name: instance.name, clusterId: parseClusterId(cluster), clock, logger }
  const { promise: failed, resolve: fail } = Promise.withResolvers<Error>()
  const openLocal = (directory: string): Promise<WalJournal> => {
    const location = { directory: resolve(directory), clusterId: shared.clusterId, disk }
    const seed = { clock, defer: later, random: () => randomIdBytes(seams), endedMax: options.endedMax }
    return WalJournal.open({ ...location, ...seed, ...tuning, onFailure: fail })
  }
  const journal = await (typeof instance.journal === 'string'
    ? openLocal(instance.journal)
    : instance.journal.open({ ...shared, openMax: options.openMax }))
  const manager = new BranchManager({
    ...shared,
    handlers: instance as ServiceHandlers<unknown>,
    journal: withPoints(journal as Journal<unknown>, JOURNAL_POINTS),
    isAskedAlone,
    seed: randomNumber(seams),
    options,
  })
  return { manager, failed }
}
