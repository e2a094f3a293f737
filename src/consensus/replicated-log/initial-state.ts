import { createHash } from 'node:crypto'
import type { Logger } from '../../base/index.ts'
import { type Disk, listFiles, readWhole, writeWhole } from '../../wal/index.ts'
import type { CheckedMachine } from './checked-machine.ts'
import { StateMachineError } from './errors.ts'
import { decodeState, stateDigest } from './state/index.ts'

// Until a node has a snapshot, each start applies the log from its first entry. That is correct only from the state
// that the machine had the first time, so the data directory keeps that state in a file:
//
//   32 bytes   SHA-256 of the rest
//   …          the state (state/state-codec.ts)

const FILE = 'initial-state'
const CHECKSUM_BYTES = 32

/** For each machine that has served a log, the digest of its state before that. */
const freshDigests = new WeakMap<object, string>()

export interface InitialStateOptions {
  readonly disk: Disk
  /** Locked by the caller. */
  readonly directory: string
  readonly machine: CheckedMachine
  /** A snapshot is about to replace the state. */
  readonly hasSnapshot: boolean
  readonly logger: Logger
}

/**
 * Resets the machine to the state that the directory's log began with. In a new directory, records that state.
 *
 * @throws StateMachineError
 */
export async function prepareMachine(options: InitialStateOptions): Promise<void> {
  const { machine, hasSnapshot } = options
  const freshDigest = freshDigests.get(machine.original)
  if (!hasSnapshot) await reset(options, freshDigest)
  freshDigests.set(machine.original, freshDigest ?? machine.digest())
}

async function reset(options: InitialStateOptions, freshDigest: string | undefined): Promise<void> {
  const { disk, directory, machine, logger } = options
  const path = `${directory}/${FILE}`
  const isUsed = (): boolean => freshDigest !== undefined && machine.digest() !== freshDigest
  if (!(await listFiles(disk, directory)).files.includes(FILE)) {
    if (isUsed()) throw new StateMachineError(`this machine has applied the commands of another directory. ${USE_NEW}`)
    const state = machine.snapshot()
    return writeWhole(disk, path, Buffer.concat([checksumOf(state), state]))
  }
  const initial = await readState(disk, path)
  const digest = stateDigest(decodeState(initial))
  if (machine.digest() === digest) return
  if (freshDigest === undefined) logger.warn({ path }, DIFFERS)
  await machine.restore(initial)
  if (isUsed() && machine.digest() !== digest)
    throw new StateMachineError(`this machine has applied commands already, and restore does not undo them. ${USE_NEW}`)
}

async function readState(disk: Disk, path: string): Promise<Buffer> {
  const bytes = await readWhole(disk, path)
  const state = bytes.subarray(CHECKSUM_BYTES)
  if (checksumOf(state).equals(bytes.subarray(0, CHECKSUM_BYTES))) return state
  throw new StateMachineError(`${path} is damaged. Delete it, and open the log with a machine in its initial state`)
}

function checksumOf(state: Buffer): Buffer {
  return createHash('sha256').update(state).digest()
}

const USE_NEW = 'Open the log with a new machine, in its initial state'

const DIFFERS =
  "the machine's state is not the one that this log began with, so restore is called with that one before the commands are applied again"
