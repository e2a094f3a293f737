import { assert, RecentMap } from '../../base/index.ts'
import type { Decision, Vote } from '../../protocol/index.ts'
import type { BranchKey } from '../endpoint/branch-key.ts'
import type { BranchEnd, OpenBranchState } from '../endpoint/local-participant.ts'

/**
 * An open branch: `joined` → `preparing` → `voted` → `ending`. A decision moves it to `ending` from any state; a branch
 * of another instance begins there.
 */
export class OpenBranch implements OpenBranchState {
  readonly key: BranchKey
  phase: OpenBranchState['phase']
  sinceMs: number
  dueMs = 0
  /** Durable in state `voted`, and never changes. */
  vote: Vote | undefined
  /** Sent with the vote, but not stored. */
  evidence: string | undefined
  /** The coordinators' decision; carried out once work and `prepare` have ended. */
  decision: Decision | undefined
  /** Its work failed, so it can only abort. */
  isAbortOnly = false
  /** Resolves when the join is on disk. */
  joined: Promise<void> = Promise.resolve()
  /** PREPARE has arrived, so it accepts no more work. */
  isAsked = false
  /** It voted before the coordinators asked, so its transaction may still be running until `dueMs`. */
  isEarly = false
  readonly #steps = new Set<Promise<unknown>>()

  constructor(key: BranchKey, phase: OpenBranchState['phase'], sinceMs: number) {
    this.key = key
    this.phase = phase
    this.sinceMs = sinceMs
  }

  /** Whether nothing is running or pending for it. */
  get isIdle(): boolean {
    return this.#steps.size === 0 && this.decision === undefined
  }

  /** Whether calls may still work for it: no PREPARE has arrived and there is no decision. */
  get takesWork(): boolean {
    return this.phase === 'joined' && !this.isAsked && this.decision === undefined
  }

  /** Runs a step that later ones must wait for: the work of a call, or the vote. */
  async run<T>(step: () => Promise<T>): Promise<T> {
    const running = step()
    this.#steps.add(running)
    try {
      return await running
    } finally {
      this.#steps.delete(running)
    }
  }

  /** Resolves when the steps that are running now have ended. */
  async drain(): Promise<void> {
    await Promise.allSettled(this.#steps)
  }
}

/**
 * The open and recently ended branches of one instance.
 *
 * Invariants:
 * 1. a branch is open or ended, never both;
 * 2. an ended branch never reopens while it is remembered: late calls, PREPAREs and decisions are answered from memory.
 *    Only a commit after an unknown end is checked again.
 */
export class BranchTable {
  readonly #open = new Map<string, OpenBranch>()
  /** Oldest first. */
  readonly #ended: RecentMap<string, BranchEnd>

  constructor(endedMax: number) {
    this.#ended = new RecentMap(endedMax)
  }

  get openCount(): number {
    return this.#open.size
  }

  open(gid: string): OpenBranch | undefined {
    return this.#open.get(gid)
  }

  endOf(gid: string): BranchEnd | undefined {
    return this.#ended.get(gid)
  }

  /** All open branches. */
  all(): Iterable<OpenBranch> {
    return this.#open.values()
  }

  add(branch: OpenBranch): void {
    const { gid } = branch.key
    assert(!this.#open.has(gid), 'a branch opens once')
    assert((this.#ended.get(gid) ?? 'unknown') === 'unknown', 'what ended never opens again')
    this.#ended.delete(gid)
    this.#open.set(gid, branch)
  }

  /** Removes an open branch without an end. */
  drop(gid: string): void {
    this.#open.delete(gid)
  }

  /** Ends a branch, and forgets the oldest ended one if there are too many. */
  end(gid: string, end: BranchEnd): void {
    this.#open.delete(gid)
    this.#ended.set(gid, end)
  }
}
