import type { Logger, NodeId } from '../base/index.ts'
import { DiskMonitor } from './disk-monitor.ts'
import type { RaftStorage } from './raft-storage.ts'

export interface DiskFailoverOptions {
  readonly storage: Pick<RaftStorage, 'oldestWriteAgeMs' | 'bytesOnDisk'>
  readonly logger: Logger
  readonly tickMs: number
  /** After this time an unfinished write counts as stuck, in ticks. */
  readonly patienceTicks: number
  /** Transfers the leadership to another node. */
  readonly handOver: () => Promise<NodeId>
}

/** Transfers the leadership when the leader's disk hangs. (health/ handles a full disk.) */
export class DiskFailover {
  readonly #options: DiskFailoverOptions
  readonly #monitor: DiskMonitor

  constructor(options: DiskFailoverOptions) {
    const { tickMs, patienceTicks, storage } = options
    this.#options = options
    this.#monitor = new DiskMonitor({ tickMs, patienceTicks, oldestWriteMs: () => storage.oldestWriteAgeMs })
  }

  /** Advances time on a leader that is not alone. */
  tick(ticks: number): void {
    if (this.#monitor.tick(ticks)) this.#transfer()
  }

  #transfer(): void {
    const { logger, handOver, storage } = this.#options
    const details = { oldestWriteMs: Math.round(storage.oldestWriteAgeMs), bytesOnDisk: storage.bytesOnDisk }
    logger.warn(details, `the disk stands still: transferring the leadership to another node`)
    handOver().then(
      (leader) => logger.info({ leader }, `node ${leader} leads now, because the disk of this node hangs`),
      (error: Error) => logger.warn({ err: error }, `this node still leads, although its disk hangs: ${error.message}`),
    )
  }
}
