import type { DiskOperation as MemoryOperation } from '../../fakes/memory-faults.ts'

/** How a disk behaves. */
export interface DiskConditions {
  /** The shortest duration of a write or sync. It takes up to `jitterMs` longer. */
  readonly latencyMs: number
  readonly jitterMs: number
  /** The chance that an operation takes up to `spikeMs` longer. */
  readonly spike: number
  readonly spikeMs: number
  /** The chance that a write or sync fails with EIO. Its bytes never reach the platter. */
  readonly writeError: number
  /** The chance that a read or open fails with EIO. */
  readonly readError: number
  /** The limit of all files together. */
  readonly capacityBytes: number
}

/** A healthy disk. */
export const HEALTHY: DiskConditions = {
  latencyMs: 0.1,
  jitterMs: 0.2,
  spike: 0,
  spikeMs: 0,
  writeError: 0,
  readError: 0,
  capacityBytes: Number.POSITIVE_INFINITY,
}

export type DiskOperationKind = MemoryOperation['kind'] | 'size' | 'close' | 'lock'

/** The operation that a waiting fault sees. */
export interface DiskOperation {
  readonly kind: DiskOperationKind
  readonly path: string
}
