import { type Clock, ConcordatError, type Timer } from '../../base/index.ts'
import type { FleetLog, SnapshotStream } from '../../consensus/decision-log/index.ts'
import type { BackupBegin, BackupPiece } from '../admin-api/index.ts'

/** An idle backup is closed after this time, because it keeps a frozen state in memory. */
const IDLE_MS = 30_000

/** Another backup is in progress. */
class BackupBusyError extends ConcordatError {
  readonly code = 'BACKUP_BUSY'
  override readonly retryable = true
}

/** The backup has ended, for example because the client was idle for too long. */
class BackupGoneError extends ConcordatError {
  readonly code = 'BACKUP_GONE'
  override readonly retryable = true
}

interface RunningBackup {
  readonly id: string
  readonly stream: SnapshotStream
  timer: Timer | undefined
}

/**
 * Streams one backup at a time, one piece per request. Memory holds one piece and a frozen state, which shares most of
 * its memory with the live state.
 */
export class BackupHandler {
  readonly #replica: Pick<FleetLog, 'streamSnapshot'>
  readonly #clock: Clock
  #running: RunningBackup | undefined
  #isBeginning = false
  #count = 0

  constructor(replica: Pick<FleetLog, 'streamSnapshot'>, clock: Clock) {
    this.#replica = replica
    this.#clock = clock
  }

  close(): void {
    this.#end()
  }

  async begin(): Promise<BackupBegin> {
    if (this.#running !== undefined || this.#isBeginning) {
      throw new BackupBusyError(
        'this coordinator is sending another backup; wait until it is finished, or use another coordinator',
      )
    }
    this.#isBeginning = true
    try {
      const stream = await this.#replica.streamSnapshot()
      this.#running = { id: String(++this.#count), stream, timer: undefined }
      this.#keepAlive(this.#running)
      const { clusterId, position, takenAtMs } = stream.header
      return { id: this.#running.id, cluster: clusterId, index: position.index, takenAtMs }
    } finally {
      this.#isBeginning = false
    }
  }

  async next(id: string): Promise<BackupPiece> {
    const running = this.#find(id)
    this.#keepAlive(running)
    const piece = await running.stream.next()
    if (piece === undefined) this.#end()
    return { data: piece?.toString('base64') ?? null }
  }

  async end(id: string): Promise<BackupPiece> {
    if (this.#running?.id === id) this.#end()
    return { data: null }
  }

  #find(id: string): RunningBackup {
    if (this.#running?.id === id) return this.#running
    throw new BackupGoneError('this backup has ended, for example because it was idle for 30 s; start a new one')
  }

  #keepAlive(running: RunningBackup): void {
    if (running.timer !== undefined) this.#clock.cancel(running.timer)
    running.timer = this.#clock.after(IDLE_MS, () => this.#end())
  }

  #end(): void {
    const running = this.#running
    if (running === undefined) return
    this.#running = undefined
    if (running.timer !== undefined) this.#clock.cancel(running.timer)
    void running.stream.close()
  }
}
