import { awake } from '../../base/index.ts'
import { type BranchTicket, parseBranchTicket } from '../../protocol/index.ts'
import type { BranchKey } from '../endpoint/branch-key.ts'
import type { BranchManager } from './branch-manager.ts'
import { type OpenBranchView, openBranchViewOf } from './open-branch-view.ts'
import type { OpenedInstance } from './open-instance.ts'

/** The common interface of a service's instances, with or without a URL. */
export abstract class ServiceInstance<Sql> {
  /** Resolves with a fatal error of the journal. The instance stops voting: restart the process. */
  readonly failed: Promise<Error>
  readonly #manager: BranchManager
  readonly #endpoint: { close(): Promise<void> }
  #closing: Promise<void> | undefined

  /** @internal */
  protected constructor({ manager, failed }: OpenedInstance, endpoint: { close(): Promise<void> }) {
    this.#manager = manager
    this.#endpoint = endpoint
    this.failed = failed
  }

  /**
   * Runs the work of one call. First notes on disk that this instance has the branch. Then runs `work`, which must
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
    return awake(this.#manager.clock, () => this.#manager.work(parsed, (branch, sql) => work(branch, sql as Sql)))
  }

  /** The open branches of this instance. */
  open(): readonly OpenBranchView[] {
    return [...this.#manager.table.all()].map(openBranchViewOf)
  }

  /**
   * Refuses new branches, waits up to 10 s for running handlers, and disconnects. Branches in doubt stay in the
   * journal: the next start continues with them, and until then other instances can carry out their decisions.
   */
  close(): Promise<void> {
    this.#closing ??= awake(this.#manager.clock, async () => {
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
