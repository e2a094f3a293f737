import { assert } from '../../base/index.ts'
import {
  type Entry,
  EntryKind,
  type LogIndex,
  NO_INDEX,
  type RaftMessage,
  type Term,
} from '../../protocol/raft-messages.ts'
import { lower, offset } from './log/positions.ts'
import type { HardState, RaftEffect, WriteEffect, WriteId } from './types.ts'

const NO_ENTRIES: readonly Entry[] = []

/** The state of the node at the end of a step. */
interface WriteContext {
  readonly hardState: HardState
  readonly term: Term
  /**
   * Registers a write that makes the log durable up to `lastIndex` (NO_INDEX when it has no entries), and returns its
   * id.
   */
  readonly beginWrite: (lastIndex: LogIndex) => WriteId
}

/**
 * Collects the effects of one step. Everything that must be durable goes into write effects; the last of them also
 * carries the messages that depend on it.
 *
 * An answer asserts its sender's term, vote and log (Figure 2: all three are on disk before a node answers an RPC). So
 * an answer passed to `respond` is sent
 * 1. after the write of its own step, if there is one;
 * 2. otherwise after the write of the newest hard state, which may belong to an earlier step.
 * Without rule 2, a node could acknowledge entries of a leader, forget that leader's term in a crash, and let a leader
 * of an earlier term replace the acknowledged entries.
 */
export class StepEffects {
  readonly #isHardStateDurable: () => boolean
  #effects: RaftEffect[] = []
  #hardStateChanged = false
  #commitIndexWanted = false
  #entries: readonly Entry[] = NO_ENTRIES
  #unlocks: RaftMessage[] = []
  /**
   * Answers that wait for the hard state of an earlier step. Only the newest of each kind to each node is kept, so
   * there are few.
   */
  readonly #held = new Map<string, RaftMessage>()

  /** @param isHardStateDurable whether the newest hard state is on disk */
  constructor(isHardStateDurable: () => boolean) {
    this.#isHardStateDurable = isHardStateDurable
  }

  /** Any effect except a write. */
  emit(effect: Exclude<RaftEffect, { readonly kind: 'write' }>): void {
    this.#effects.push(effect)
  }

  /** Sends at once. Only for messages that assert nothing about this node's disk. */
  send(message: RaftMessage): void {
    this.#effects.push({ kind: 'send', message })
  }

  /** Sends once the write of this step is durable; there must be one. */
  sendOnceWritten(message: RaftMessage): void {
    assert(this.hasWrite, 'sendOnceWritten needs a write in the same step')
    this.#unlocks.push(message)
  }

  /** Sends once everything that the message asserts is on disk: at once, unless a write is in progress. */
  respond(message: RaftMessage): void {
    if (this.hasWrite) this.#unlocks.push(message)
    else if (this.#isHardStateDurable()) this.send(message)
    else this.#held.set(`${message.kind} to ${message.to}`, message)
  }

  /** The newest hard state is on disk: sends the answers that waited for it. */
  releaseAnswers(): void {
    for (const message of this.#held.values()) this.send(message)
    this.#held.clear()
  }

  /**
   * The term or the vote changed. Answers that still wait are outdated and dropped; a node that needs one repeats its
   * request.
   */
  writeHardState(): void {
    this.#hardStateChanged = true
    this.#held.clear()
  }

  /** These entries were appended to the log. At most once per step. */
  writeEntries(entries: readonly Entry[]): void {
    assert(this.#entries.length === 0, 'a step appends entries at most once')
    this.#entries = entries
  }

  /** A configuration took effect: the fact that it is committed must be on disk after the entries of this step. */
  writeCommitIndex(): void {
    this.#commitIndexWanted = true
  }

  get hasWrite(): boolean {
    return this.#hardStateChanged || this.#commitIndexWanted || this.#entries.length > 0
  }

  /** Returns all effects since the last call. The writes come first, because the disk is the slowest part. */
  take(context: WriteContext): RaftEffect[] {
    const effects = this.#effects
    this.#effects = []
    if (!this.hasWrite) return effects
    effects.unshift(...this.#takeWrites(context))
    return effects
  }

  /**
   * Nearly always a single write. Each configuration entry begins another one, whose hard state contains the commit
   * index: so a configuration is never on disk without the proof that the previous one is in force. The messages wait
   * for the last write.
   */
  #takeWrites(context: WriteContext): WriteEffect[] {
    const parts = partsOf(this.#entries)
    const before = parts.map((entries, at) => {
      const isWanted = at === 0 && (this.#hardStateChanged || this.#commitIndexWanted)
      const isNeeded = entries[0]?.kind === EntryKind.configuration
      return isWanted || isNeeded ? hardStateBefore(entries, context.hardState) : undefined
    })
    if (this.#commitIndexWanted && before.at(-1)?.commitIndex !== context.hardState.commitIndex) {
      // The hard state before the entries could not yet call them committed.
      parts.push(NO_ENTRIES)
      before.push(context.hardState)
    }
    const unlocks = this.#unlocks
    const writes = parts.map(
      (entries, at): WriteEffect => ({
        kind: 'write',
        writeId: context.beginWrite(entries.at(-1)?.index ?? NO_INDEX),
        term: context.term,
        hardState: before[at],
        entries,
        unlocks: at === parts.length - 1 ? unlocks : [],
      }),
    )
    this.#commitIndexWanted = false
    this.#hardStateChanged = false
    this.#entries = NO_ENTRIES
    this.#unlocks = []
    return writes
  }
}

/**
 * The hard state reaches the disk before the entries of its write, and a crash may come in between. So its commit index
 * must stay below those entries: at that index the disk may still hold an uncommitted entry of another leader.
 */
function hardStateBefore(entries: readonly Entry[], hardState: HardState): HardState {
  const [first] = entries
  if (first === undefined) return hardState
  return { ...hardState, commitIndex: lower(hardState.commitIndex, offset(first.index, -1)) }
}

/** Splits `entries` before each configuration entry. Returns at least one part, which may be empty. */
function partsOf(entries: readonly Entry[]): (readonly Entry[])[] {
  const parts: (readonly Entry[])[] = []
  let begin = 0
  for (let at = 1; at < entries.length; at++) {
    if (entries[at]!.kind !== EntryKind.configuration) continue
    parts.push(entries.slice(begin, at))
    begin = at
  }
  parts.push(begin === 0 ? entries : entries.slice(begin))
  return parts
}
