import { Prng, parseClusterId, parseNodeId } from '../../../src/base/index.ts'
import type { WalFailedError } from '../../../src/wal/errors.ts'
import type { Position } from '../../../src/wal/format.ts'
import type { WalIdentity } from '../../../src/wal/segment.ts'
import { Wal } from '../../../src/wal/wal.ts'
import type { WalOptions } from '../../../src/wal/wal-options.ts'
import { MemoryDisk } from '../../fakes/memory-disk.ts'
import type { Fate, MemoryDiskOptions } from '../../fakes/memory-faults.ts'
import { VirtualClock } from '../base/virtual-clock.ts'

/** Shared by this folder's tests. @internal */
export const DIRECTORY = '/log'
export const IDENTITY: WalIdentity = { clusterId: parseClusterId('trips'), nodeId: parseNodeId(1) }
export const SMALL_SEGMENT_BYTES = 8192

/** An open log whose records are strings, with everything that it reported. */
export class TextLog {
  readonly wal: Wal
  readonly replayed: readonly string[]
  readonly clock: VirtualClock
  readonly failures: WalFailedError[]
  /** The log was made by this `open`: it drew a store id. */
  readonly isFresh: boolean
  /** The strings, in the order in which they became durable. */
  readonly durable: string[] = []

  private constructor(wal: Wal, parts: Pick<TextLog, 'replayed' | 'clock' | 'failures' | 'isFresh'>) {
    this.wal = wal
    this.replayed = parts.replayed
    this.clock = parts.clock
    this.failures = parts.failures
    this.isFresh = parts.isFresh
  }

  static async open(
    disk: WalOptions['disk'],
    overrides: Partial<WalOptions> = {},
    onPosition: (position: Position) => void = () => {},
  ): Promise<TextLog> {
    const parts = {
      replayed: [] as string[],
      clock: new VirtualClock(),
      failures: [] as WalFailedError[],
    }
    let isFresh = false
    const wal = await Wal.open({
      disk,
      directory: DIRECTORY,
      identity: IDENTITY,
      segmentBytesMax: SMALL_SEGMENT_BYTES,
      clock: parts.clock,
      defer: queueMicrotask,
      random: () => {
        isFresh = true
        return Buffer.alloc(16, 9)
      },
      onRecord: ({ payload, position }) => {
        parts.replayed.push(payload.toString())
        onPosition(position)
      },
      onFailure: (error) => parts.failures.push(error),
      ...overrides,
    })
    return new TextLog(wal, { ...parts, isFresh })
  }

  /** Appends strings as one append; resolves when they are durable, rejects when the log fails. */
  append(...strings: string[]): Promise<void> {
    return this.place(...strings).done
  }

  /** As append, with the positions. */
  place(...strings: string[]): { positions: readonly Position[]; done: Promise<void> } {
    const { promise: done, resolve, reject } = Promise.withResolvers<void>()
    const onDurable = (): void => {
      this.durable.push(...strings)
      resolve()
    }
    done.catch(() => undefined)
    const records = strings.map((text) => ({ type: 1, payload: Buffer.from(text) }))
    return { positions: this.wal.append(records, onDurable, reject), done }
  }

  /** The text of the record at `position`. */
  async read(position: Position): Promise<string | undefined> {
    let text: string | undefined
    await this.wal.readRange(position, 1, ({ payload }) => {
      text = payload.toString()
      return false
    })
    return text
  }

  /** Appends strings one by one, each when the one before is durable; resolves with their positions. */
  async appendEach(strings: readonly string[]): Promise<Position[]> {
    const all: Position[] = []
    for (const text of strings) {
      const { positions, done } = this.place(text)
      all.push(...positions)
      await done
    }
    return all
  }
}

/** Waits until all operations in progress on a memory disk have ended. */
export async function settle(): Promise<void> {
  for (let turn = 0; turn < 20; turn++) await new Promise((resolve) => setImmediate(resolve))
}

/** The disk of a log with these strings, after its process was killed. */
export async function diskHolding(strings: readonly string[]): Promise<MemoryDisk> {
  const disk = new MemoryDisk()
  const log = await TextLog.open(disk)
  await log.appendEach(strings)
  await settle()
  return disk.kill()
}

/** A disk on which operation `index` has the outcome `fate`. */
export function diskFailingAt(index: number, fate: Fate, options: MemoryDiskOptions = {}): MemoryDisk {
  return new MemoryDisk({ ...options, fate: (operation) => (operation.index === index ? fate : 'done') })
}

export function drawFrom(seed: number): (bound: number) => number {
  const prng = new Prng(seed)
  return (bound) => prng.below(bound)
}

/** Strings `a0`, `a1`, … of the given length. */
export function strings(count: number, length = 8, prefix = 'a'): string[] {
  return Array.from({ length: count }, (_, index) => `${prefix}${index}`.padEnd(length, '.'))
}
