import { type NodeId, toError } from '../../base/index.ts'
import {
  type DecisionLogHandler,
  FreezeFailedError,
  type FrozenState,
  type StateRestore,
} from '../decision-log/index.ts'
import type { CheckedMachine } from './checked-machine.ts'
import { decodeEntry, type LogEntry } from './proposals/index.ts'
import { decodeLogValue } from './value-codec.ts'

/** The size of a snapshot's pieces. */
const PIECE_BYTES = 64 * 1024

export interface StateMachineHostOptions {
  readonly machine: CheckedMachine
  /** An entry was applied, and counts. @param result undefined for a marker */
  readonly onApplied: (entry: LogEntry, index: number, result: unknown) => void
  /** A snapshot replaced the state, so entries may have taken effect that were not applied here. */
  readonly onReplaced: () => void
  readonly onLeading: (term: number) => void
  readonly onFollowing: (leader: NodeId | undefined) => void
}

/** Runs the application's state machine for the log. */
export class StateMachineHost implements DecisionLogHandler {
  readonly #options: StateMachineHostOptions
  #term: number | undefined

  constructor(options: StateMachineHostOptions) {
    this.#options = options
  }

  /** The term that this node leads, once it has applied everything of earlier terms. */
  get leadingTerm(): number | undefined {
    return this.#term
  }

  apply(payload: Uint8Array, index: number, term?: number): void {
    const { machine, onApplied } = this.#options
    const entry = decodeEntry(payload)
    // The entry was appended in a later term than it was proposed for. All nodes skip it: see proposals/proposals.ts.
    if (entry.term !== term) return
    onApplied(entry, index, entry.kind === 'command' ? machine.apply(decodeLogValue(entry.command), index) : undefined)
  }

  leading(term: number): void {
    this.#term = term
    this.#options.onLeading(term)
  }

  following(leader: NodeId | undefined): void {
    this.#term = undefined
    this.#options.onFollowing(leader)
  }

  freeze(): FrozenState {
    const bytes = this.#snapshot()
    let at = 0
    return {
      next: () => {
        const piece = bytes.subarray(at, at + PIECE_BYTES)
        at += piece.length
        return piece.length > 0 ? piece : undefined
      },
      close: () => {},
    }
  }

  restore(): StateRestore {
    const { machine, onReplaced } = this.#options
    const pieces: Buffer[] = []
    return {
      add: (bytes) => pieces.push(Buffer.from(bytes)),
      finish: () => {
        const restoring = machine.restore(Buffer.concat(pieces))
        return restoring === undefined ? onReplaced() : restoring.then(onReplaced)
      },
    }
  }

  /** A failure is not fatal: all nodes have the same state, so it would stop them all, and again after each restart. */
  #snapshot(): Buffer {
    try {
      return this.#options.machine.snapshot()
    } catch (cause) {
      throw new FreezeFailedError(toError(cause).message, { cause })
    }
  }
}
