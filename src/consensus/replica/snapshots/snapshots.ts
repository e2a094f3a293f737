import { CodecError, hit, toError } from '../../../base/index.ts'
import type { InstallSnapshot, SnapshotPosition, Term } from '../../../protocol/index.ts'
import { removeDurably, WalClosedError } from '../../../wal/index.ts'
import type { Applier, DecisionLogHandler, SnapshotStatus, StateRestore } from '../../decision-log/index.ts'
import {
  MemberList,
  ReplicaLogMalformedError,
  SnapshotDamagedError,
  SnapshotVersionError,
} from '../../decision-log/index.ts'
import type { RaftEffect } from '../../raft/index.ts'
import type { NodeContext } from '../node-context.ts'
import type { ReplicaTuning } from '../options.ts'
import type { RaftStorage } from '../storage/raft-storage.ts'
import { compactionPoint } from './compaction.ts'
import { SnapshotReceiver } from './snapshot-receiver.ts'
import { SnapshotSender } from './snapshot-sender.ts'
import type { StoredSnapshot } from './snapshot-store.ts'
import { receivedName } from './snapshot-store.ts'
import { SnapshotTaker } from './snapshot-taker.ts'

/** The core's effects about snapshots. */
export type SnapshotEffect = Extract<
  RaftEffect,
  { kind: 'sendSnapshot' | 'chunkAcknowledged' | 'storeChunk' | 'installSnapshot' | 'forgetDoubt' }
>

/** With these errors a received snapshot is at fault, not this node. */
const UNUSABLE = [SnapshotDamagedError, SnapshotVersionError, ReplicaLogMalformedError, CodecError]

export interface SnapshotsOptions extends NodeContext {
  readonly storage: RaftStorage
  readonly applier: Applier
  readonly tuning: ReplicaTuning
  readonly send: (message: InstallSnapshot) => void
  /** Called when the members of an installed snapshot take effect. */
  readonly onMembers: (members: MemberList) => void
}

/**
 * Manages this node's snapshots: takes them, compacts the log, sends them to followers that are too far behind, and
 * installs those that a leader sends (§7).
 *
 * Installation has these steps. A crash after any of them leaves a directory from which a restart continues:
 * 1. The file is complete and on disk. A restart would begin at it, because the log does not reach that far.
 * 2. It is read, checked and passed to the state machine, which does not use it yet. A damaged snapshot changes
 *    nothing.
 * 3. The log on disk begins again after it.
 * 4. The state machine is replaced, and waiting entries that it covers are dropped.
 * 5. The core is notified.
 */
export class Snapshots {
  readonly #options: SnapshotsOptions
  readonly #taker: SnapshotTaker
  readonly #sender: SnapshotSender
  readonly #receiver: SnapshotReceiver
  #handler: DecisionLogHandler | undefined
  /** The replacements of the state machine, one after the other. */
  #replacing: Promise<void> = Promise.resolve()
  #stopped = false

  constructor(options: SnapshotsOptions) {
    const { storage, tuning } = options
    const { snapshots: store } = storage
    const { clusterId } = store
    this.#options = options
    const onTaken = (snapshot: StoredSnapshot) => this.#compact(snapshot)
    this.#taker = new SnapshotTaker({ ...options, clusterId, onTaken })
    this.#sender = new SnapshotSender({
      ...options,
      store,
      chunkBytes: tuning.snapshotChunkBytes,
      askAgainMs: tuning.electionTimeoutMs,
      isWanted: (to) => options.status().followers.some((each) => each.nodeId === to && each.state === 'snapshot'),
      onDamaged: (error) => this.#damaged(error),
    })
    this.#receiver = new SnapshotReceiver({ ...options, store, flushed: () => storage.flushed() })
  }

  /** Restores the state machine from the newest snapshot, before any entry is applied. @throws SnapshotDamagedError */
  restore(handler: DecisionLogHandler): Promise<void> {
    this.#handler = handler
    const restored = this.#restore(handler)
    this.#replacing = restored.catch(() => undefined)
    return restored
  }

  async #restore(handler: DecisionLogHandler): Promise<void> {
    const { snapshots } = this.#options.storage
    const { newest } = snapshots
    if (newest === undefined) return
    const restoring = handler.restore()
    try {
      await snapshots.read(newest, this.#into(restoring))
    } catch (error) {
      if (!this.#stopped) throw error
    }
    if (!this.#stopped) return restoring.finish()
  }

  /** Passes a snapshot's content on. Throws when the node stops, so that it need not wait for a large one. */
  #into(restoring: StateRestore): (content: Buffer) => void {
    return (content) => {
      if (this.#stopped) throw new Error('the node stops')
      restoring.add(content)
    }
  }

  /** Called when entries were applied. */
  check(): void {
    this.#taker.check()
  }

  carryOut(effect: SnapshotEffect): void {
    switch (effect.kind) {
      case 'sendSnapshot':
        this.#sender.begin(effect.to, effect.term)
        break
      case 'chunkAcknowledged':
        this.#sender.acknowledged(effect.response)
        break
      case 'storeChunk':
        this.#receiver.store(effect.message)
        break
      case 'installSnapshot':
        this.#replacing = this.#replacing.then(() => this.#install(effect.snapshot, effect.snapshotId))
        break
      case 'forgetDoubt':
        this.#options.storage.clearLostLog(() => {
          this.#options.logger.info({}, "this node's log is complete again: it counts towards quorums again")
          this.#options.enqueue({ kind: 'doubtForgotten' })
        })
        break
    }
  }

  /** The role or the term changed. */
  roleChanged(isLeader: boolean, term: Term): void {
    if (isLeader) this.#sender.endBefore(term)
    else this.#sender.endAll()
  }

  get status(): SnapshotStatus | undefined {
    const { storage, clock } = this.#options
    const { newest } = storage.snapshots
    if (newest === undefined) return undefined
    const { position, takenAtMs } = newest.header
    return { ...position, bytes: newest.fileBytes, ageMs: Math.max(0, clock.wallMs() - takenAtMs) }
  }

  /** Stops all work; resolves when it no longer uses the disk. */
  async stop(): Promise<void> {
    this.#stopped = true
    this.#sender.stop()
    // An error while closing a file must not prevent the node from stopping.
    await Promise.allSettled([this.#taker.stop(), this.#receiver.stop(), this.#replacing])
  }

  /** Compacts the log up to a new snapshot, except for a tail. */
  async #compact(snapshot: StoredSnapshot): Promise<void> {
    const { storage, tuning, enqueue, status, onFatal } = this.#options
    const { followers } = status()
    const { sending } = this.#sender
    const through = compactionPoint(snapshot.header.position.index, { storage, tuning, followers, sending })
    try {
      if (through > storage.base.index) {
        enqueue({ kind: 'compact', through })
        await storage.compact(through)
      }
      if (!this.#stopped) await storage.snapshots.prune()
    } catch (error) {
      if (!this.#stopped && !(error instanceof WalClosedError)) onFatal(toError(error))
    }
  }

  async #install(position: SnapshotPosition, snapshotId: number): Promise<void> {
    const { storage, applier, logger, enqueue, onMembers, onFatal } = this.#options
    try {
      hit('raft.install.before-read')
      const restoring = this.#handler!.restore()
      const received = await this.#readOrReject(position, snapshotId, restoring)
      if (received === undefined || this.#stopped) return
      const { snapshot, members } = received
      hit('raft.install.before-log')
      await storage.beginAfter(position)
      hit('raft.install.log-begun')
      if (this.#stopped) return
      const replacing = applier.replace(position, members, () => restoring.finish())
      if (replacing !== undefined) await replacing
      hit('raft.install.replaced')
      storage.snapshots.adopt(snapshot)
      this.#taker.noteInstalled()
      onMembers(members)
      logger.info({ ...position, bytes: snapshot.fileBytes }, 'installed a snapshot')
      if (this.#stopped) return
      enqueue({ kind: 'snapshotInstalled', snapshot: position, configuration: members.configuration })
      await storage.snapshots.prune()
    } catch (error) {
      if (!this.#stopped) onFatal(toError(error))
    }
  }

  /** Reads a received snapshot into `restoring`. An unusable one is removed, and the result is undefined. */
  async #readOrReject(position: SnapshotPosition, snapshotId: number, restoring: StateRestore) {
    const { storage, logger, enqueue } = this.#options
    const { snapshots } = storage
    try {
      const snapshot = await snapshots.readReceived(position, snapshotId, this.#into(restoring))
      return { snapshot, members: MemberList.from({ ...snapshot.header.configuration, index: position.index }) }
    } catch (error) {
      if (this.#stopped || !UNUSABLE.some((kind) => error instanceof kind)) throw error
      logger.error({ err: error, ...position }, `a received snapshot is unusable: ${toError(error).message}`)
      await removeDurably(snapshots.disk, snapshots.pathOf(receivedName(position, snapshotId)))
      enqueue({ kind: 'snapshotRejected', snapshot: position })
      return undefined
    }
  }

  #damaged(error: SnapshotDamagedError): void {
    this.#options.logger.error({ err: error, code: error.code }, error.message)
    this.#taker.takeSoon()
  }
}
