import { Sampler, toError } from '../../base/index.ts'
import { branchKey } from '../endpoint/branch-key.ts'
import { type BranchTable, OpenBranch } from './branch-table.ts'
import { isOver, type JournalEntry, type SharedEntry } from './journal.ts'
import type { BranchManagerParts } from './options.ts'

/**
 * Loads branches from the journal. At the start, all of them. Later, from a shared journal, those that another instance
 * has left open for a long time, because that instance may never return. Several instances may safely handle the same
 * branch.
 */
export class BranchRecovery extends Sampler {
  readonly #parts: BranchManagerParts & { readonly table: BranchTable }

  constructor(parts: BranchManagerParts, table: BranchTable) {
    super(parts.clock, parts.options.refreshMs)
    this.#parts = { ...parts, table }
    for (const entry of parts.journal.found) this.#load(entry)
    if (parts.journal.open !== undefined) this.start()
  }

  /** Scans the journal once. Never rejects. */
  async sample(): Promise<void> {
    const { journal, clock, logger } = this.#parts
    if (journal.open === undefined) return
    const askedMs = clock.monotonicMs()
    try {
      const { entries, isComplete } = await journal.open()
      this.#compare(entries, isComplete, askedMs)
    } catch (thrown) {
      logger.warn(
        { err: toError(thrown) },
        'the journal could not be scanned for branches that other instances left open; trying again',
      )
    }
  }

  #compare(entries: readonly SharedEntry[], isComplete: boolean, askedMs: number): void {
    const { table, clusterId, options } = this.#parts
    const listed = new Set<string>()
    for (const entry of entries) {
      const { gid } = branchKey(clusterId, entry.txid, entry.branch)
      listed.add(gid)
      if (table.open(gid) === undefined && table.endOf(gid) === undefined && entry.ageMs >= options.foreignMs) {
        this.#load(entry)
      }
    }
    if (!isComplete) return
    // Missing branches were ended by another instance. Keep abort-only ones, because the journal may not know of the
    // failure.
    for (const open of [...table.all()]) {
      if (open.isIdle && !open.isAbortOnly && open.sinceMs < askedMs && !listed.has(open.key.gid))
        table.drop(open.key.gid)
    }
  }

  #load({ txid, branch, state, dueInMs }: JournalEntry): void {
    const { clusterId, clock, options, table } = this.#parts
    const key = branchKey(clusterId, txid, branch)
    if (isOver(state)) return table.end(key.gid, state)
    if (this.#parts.journal.isShared && table.openCount >= options.openMax) return
    const nowMs = clock.monotonicMs()
    // It may have been in doubt for a long time, so the first inquiry is due at once.
    const open = new OpenBranch(key, state === 'joined' ? 'joined' : 'voted', Number.NEGATIVE_INFINITY)
    if (state === 'prepared') open.vote = 'commit'
    if (state === 'refused') open.vote = 'abort'
    open.dueMs = nowMs + (dueInMs ?? options.joinedTimeoutMs + options.joinedSlackMs)
    table.add(open)
  }
}
