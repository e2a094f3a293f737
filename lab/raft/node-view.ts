import type { NodeId } from '../../src/base/index.ts'
import type { Raft } from '../../src/consensus/raft/raft.ts'
import type { Configuration, RaftEvent, WriteEffect } from '../../src/consensus/raft/types.ts'
import type { Entry, RaftMessage, Term } from '../../src/protocol/raft-messages.ts'
import type { ModelDisk, ModelSnapshot } from './model-disk.ts'

/** A node of the model, as its checks and its snapshots see it. See ModelNode. */
export interface NodeView {
  readonly id: NodeId
  readonly model: {
    readonly checks: { readonly committed: readonly Entry[]; mark(name: string): void }
    readonly snapshots: ReadonlyMap<number, ModelSnapshot>
    addSnapshot(snapshot: Omit<ModelSnapshot, 'id' | 'totalBytes'>): ModelSnapshot
    leaderOf(term: Term): NodeView | undefined
  }
  readonly disk: ModelDisk
  readonly raft: Raft | undefined
  readonly snapshots: { readonly isAhead: boolean }
  readonly configuration: Configuration
  readonly isConfirmed: boolean
  log: Entry[]
  pendingWrites: WriteEffect[]
  commitIndex: number
  readonly appliedCount: number
  step(event: RaftEvent): void
  send(message: RaftMessage): void
  restore(snapshot: ModelSnapshot): void
  completeWrites(count: number): void
}
