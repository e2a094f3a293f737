import type { Clock } from '../../../base/index.ts'
import type { Disk, WalIdentity } from '../../../wal/index.ts'
import type { Rule } from '../constraints/index.ts'
import { KvInvalidError } from './errors.ts'
import { PREFIX_BYTES_MAX } from './keys.ts'
import type { KvStore } from './store.ts'

export interface KvOptions {
  /** Contains the log (`log/`) and the data (`data/`). Created if it is missing. */
  readonly directory: string
  /** The owner of the data, which does not open under another identity. */
  readonly identity: WalIdentity
  /** Constraints on the data after every transaction. Unique rules can't change once the data exists. */
  readonly rules?: readonly Rule[]
  /** How long a call waits for a lock before its transaction is rolled back. Default 10,000. */
  readonly lockTimeoutMs?: number
  /** Limit of one transaction's writes and locks, in bytes. Default 4 MiB. */
  readonly branchBytesMax?: number
  /**
   * Approximate limit of the memory for all writes and locks, including those in doubt. Beyond it, new work is refused.
   * Default 256 MiB.
   */
  readonly openBytesMax?: number
  /** Start a checkpoint after this many committed bytes. Memory may hold four times as much. Default 8 MiB. */
  readonly checkpointBytes?: number
  /** Size of the log's files. Default 16 MiB. */
  readonly segmentBytesMax?: number | undefined
  /**
   * Called once, when log or data fail. The participant answers nothing any more: end the process. Branches that voted
   * commit are in doubt after the restart.
   */
  readonly onFailure: (error: Error) => void
  /** Default: the real one. */
  readonly disk?: Disk
  /** Default: LMDB, for which the package `lmdb` must be installed. It is closed with the participant. */
  readonly store?: KvStore | undefined
  /** Default: the real one. */
  readonly clock?: Clock
  /** See WalOptions. */
  readonly defer?: (task: () => void) => void
  /** 16 random bytes. Default: `crypto.randomBytes`. */
  readonly random?: () => Uint8Array
}

export const KV_ENGINE_LIMITS = {
  lockTimeoutMs: 10_000,
  branchBytesMax: 4 * 1024 * 1024,
  openBytesMax: 256 * 1024 * 1024,
  checkpointBytes: 8 * 1024 * 1024,
  segmentBytesMax: 16 * 1024 * 1024,
}

/** The numeric options, with their defaults. @throws KvInvalidError */
export function limitsOf(options: KvOptions): typeof KV_ENGINE_LIMITS {
  const limits = { ...KV_ENGINE_LIMITS }
  for (const name of Object.keys(limits) as (keyof typeof limits)[]) {
    const value = options[name] ?? limits[name]
    limits[name] = value
    if (!(Number.isInteger(value) && value > 0))
      throw new KvInvalidError(`${name} is ${value}; use a whole number above 0`)
  }
  if (limits.branchBytesMax > limits.segmentBytesMax / 2) {
    const largest = limits.segmentBytesMax / 2
    throw new KvInvalidError(
      `branchBytesMax is ${limits.branchBytesMax}; use at most half of segmentBytesMax, which is ${largest}`,
    )
  }
  if (limits.openBytesMax < limits.branchBytesMax) {
    throw new KvInvalidError(
      `openBytesMax is ${limits.openBytesMax}; use at least branchBytesMax, which is ${limits.branchBytesMax}`,
    )
  }
  return limits
}

/** Checks the rules. @throws KvInvalidError */
export function rulesOf({ rules = [] }: KvOptions): readonly Rule[] {
  for (const { kind, prefix } of rules) {
    if (kind !== 'unique' && kind !== 'notBelowZero')
      throw new KvInvalidError(`a rule has the unknown kind ${kind}; use unique or notBelowZero`)
    const usable = typeof prefix === 'string' && !/[\p{Surrogate}\0]/u.test(prefix)
    if (!usable || Buffer.byteLength(prefix) > PREFIX_BYTES_MAX) {
      throw new KvInvalidError(`the prefix of a rule must be text without zeros, of at most ${PREFIX_BYTES_MAX} bytes`)
    }
  }
  return rules
}
