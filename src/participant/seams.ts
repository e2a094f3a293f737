import { randomFillSync } from 'node:crypto'
import { type Clock, systemClock } from '../base/index.ts'
import { type Network, tcpNetwork } from '../protocol/wire/index.ts'
import { type Disk, nodeDisk } from '../wal/index.ts'

/**
 * Everything that a participant takes from its machine. Production uses the defaults. The simulator replaces all of it,
 * which makes a run deterministic. @internal
 */
export interface ParticipantSeams {
  readonly clock: Clock
  readonly disk: Disk
  readonly network: Network
  /** Fills a buffer with random bytes, for ids, seeds and incarnation names. */
  readonly randomFill: (bytes: Uint8Array) => void
  /** Runs a task at the end of this turn of the event loop. */
  readonly later: (task: () => void) => void
}

/** Fills in the real implementation for each seam that is missing. */
export function participantSeams<Given extends Partial<ParticipantSeams>>(given: Given): ParticipantSeams & Given {
  return {
    ...given,
    clock: given.clock ?? systemClock,
    disk: given.disk ?? nodeDisk,
    network: given.network ?? tcpNetwork(),
    randomFill: given.randomFill ?? randomFillSync,
    later: given.later ?? setImmediate,
  }
}

/** Returns 16 random bytes for a new store id. */
export function randomIdBytes({ randomFill }: Pick<ParticipantSeams, 'randomFill'>): Uint8Array {
  const bytes = new Uint8Array(16)
  randomFill(bytes)
  return bytes
}

/** A random whole number below 2^47. */
export function randomNumber({ randomFill }: Pick<ParticipantSeams, 'randomFill'>): number {
  const bytes = Buffer.alloc(6)
  randomFill(bytes)
  return bytes.readUIntBE(0, 6) % 2 ** 47
}

/** A random number from 0 to below 1, for jitter. */
export function randomFraction(seams: Pick<ParticipantSeams, 'randomFill'>): number {
  return randomNumber(seams) / 2 ** 47
}
