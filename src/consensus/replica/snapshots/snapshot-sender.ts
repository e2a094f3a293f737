import { type NodeId, type Timer, toError } from '../../../base/index.ts'
import type { InstallSnapshot, InstallSnapshotResponse, LogIndex, Term } from '../../../protocol/index.ts'
import { SnapshotDamagedError } from '../../decision-log/index.ts'
import type { NodeContext } from '../node-context.ts'
import type { SnapshotStore } from './snapshot-store.ts'
import { SnapshotTransfer } from './snapshot-transfer.ts'

export interface SnapshotSenderOptions
  extends Pick<NodeContext, 'nodeId' | 'clock' | 'logger' | 'enqueue' | 'onFatal'> {
  readonly store: SnapshotStore
  readonly chunkBytes: number
  /** After this time without an answer, the sender asks the receiver how much it has. */
  readonly askAgainMs: number
  readonly send: (message: InstallSnapshot) => void
  /** Whether this follower still needs a snapshot. */
  readonly isWanted: (to: NodeId) => boolean
  /** The newest snapshot is damaged. */
  readonly onDamaged: (error: SnapshotDamagedError) => void
}

interface Job {
  readonly term: Term
  transfer: SnapshotTransfer | undefined
}

/** Sends the newest snapshot to followers that are too far behind, to each of them separately. */
export class SnapshotSender {
  readonly #options: SnapshotSenderOptions
  readonly #jobs = new Map<NodeId, Job>()
  #timer: Timer | undefined
  #stopped = false

  constructor(options: SnapshotSenderOptions) {
    this.#options = options
  }

  /** The positions of the snapshots that are being sent. The log after them should be kept. */
  get sending(): readonly LogIndex[] {
    return [...this.#jobs.values()].flatMap(({ transfer }) => transfer?.snapshot.header.position.index ?? [])
  }

  /** Begins to send the newest snapshot to a follower, as Raft requested. */
  begin(to: NodeId, term: Term): void {
    if (this.#stopped) return
    this.#end(to)
    const job: Job = { term, transfer: undefined }
    this.#jobs.set(to, job)
    this.#timer ??= this.#options.clock.every(this.#options.askAgainMs, () => this.#askAgain())
    this.#open(to, job).catch((error: unknown) => this.#failed(to, job, error))
  }

  /** A follower answered. */
  acknowledged(response: InstallSnapshotResponse): void {
    const job = this.#jobs.get(response.from)
    const transfer = job?.transfer
    if (job === undefined || transfer === undefined || !transfer.isAbout(response)) return
    if (response.status === 'receiving') {
      transfer.acknowledge(response.receivedBytes)
      if (transfer.isFutile) this.#giveUp(response.from, job, 'it cannot use the data')
      return
    }
    // Raft has already processed the result.
    const { index } = response.snapshot
    this.#options.logger.info({ peer: response.from, index, status: response.status }, 'a snapshot was sent')
    this.#end(response.from)
  }

  /** Ends the transfers that began before `term`. */
  endBefore(term: Term): void {
    for (const [to, job] of this.#jobs) if (job.term < term) this.#end(to)
  }

  endAll(): void {
    for (const to of [...this.#jobs.keys()]) this.#end(to)
  }

  stop(): void {
    this.#stopped = true
    this.endAll()
  }

  async #open(to: NodeId, job: Job): Promise<void> {
    const { store, logger, nodeId: from, chunkBytes, send } = this.#options
    const snapshot = store.newest
    if (snapshot === undefined) return this.#giveUp(to, job, 'this node has none yet')
    store.retain(snapshot)
    try {
      // If the file was damaged since the last check, the receiver would discard everything and request the same
      // snapshot again.
      await store.read(snapshot)
      const file = await store.disk.openFile(store.pathOf(snapshot.name))
      if (this.#jobs.get(to) !== job) return void (await file.close())
      const onError = (error: unknown) => this.#failed(to, job, error)
      job.transfer = new SnapshotTransfer({ snapshot, file, from, to, term: job.term, chunkBytes, send, onError })
    } finally {
      // Otherwise the end of the transfer releases it.
      if (job.transfer === undefined) store.release(snapshot)
    }
    const { index } = snapshot.header.position
    logger.info({ peer: to, index, bytes: snapshot.fileBytes }, 'sending a snapshot')
    job.transfer.ask()
  }

  #askAgain(): void {
    for (const [to, job] of this.#jobs) {
      if (!this.#options.isWanted(to)) this.#end(to)
      else if (job.transfer?.watch() === false) this.#giveUp(to, job, 'it does not answer')
    }
  }

  #failed(to: NodeId, job: Job, error: unknown): void {
    if (this.#jobs.get(to) !== job) return
    if (error instanceof SnapshotDamagedError) {
      this.#options.onDamaged(error)
      this.#giveUp(to, job, error.message)
    } else {
      this.#end(to)
      this.#options.onFatal(toError(error))
    }
  }

  #giveUp(to: NodeId, job: Job, why: string): void {
    if (this.#jobs.get(to) !== job) return
    this.#end(to)
    this.#options.logger.warn({ peer: to }, `stopped sending a snapshot to node ${to}: ${why}`)
    this.#options.enqueue({ kind: 'snapshotFailed', to, term: job.term })
  }

  #end(to: NodeId): void {
    const transfer = this.#jobs.get(to)?.transfer
    this.#jobs.delete(to)
    if (transfer !== undefined) {
      this.#options.store.release(transfer.snapshot)
      void transfer.end()
    }
    if (this.#jobs.size > 0 || this.#timer === undefined) return
    this.#options.clock.cancel(this.#timer)
    this.#timer = undefined
  }
}
