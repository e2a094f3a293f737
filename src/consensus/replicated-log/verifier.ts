import { type Clock, type Logger, type Timer, toError } from '../../base/index.ts'
import { LogDivergedError, LogUnavailableError, StateMachineError } from './errors.ts'
import { decodeLogValue, encodeLogValue } from './value-codec.ts'

// Nodes compare their states through the log, in the values of markers, which earlier releases ignore:
//
// 1. A node proposes a `check`. Each node that it names computes the digest of its state at that entry.
// 2. Each of them proposes its `digest`. So each sees all digests, and reaches the same conclusion.

type Note =
  | { readonly kind: 'check'; readonly nodes: readonly number[]; readonly timeoutMs: number }
  | { readonly kind: 'digest'; readonly index: number; readonly node: number; readonly digest: string }

/** The result of a comparison that found no difference. */
export interface Verification {
  /** The entry of the log at which the states were compared. */
  readonly index: number
  /** The nodes that have the same state, including this one. */
  readonly equal: readonly number[]
  /** The members that did not answer in time: they are down, far behind, or run an earlier release. */
  readonly unanswered: readonly number[]
}

export interface VerifierOptions {
  readonly node: number
  readonly clock: Clock
  readonly logger: Logger
  /** @throws StateMachineError */
  readonly digest: () => string
  readonly members: () => readonly number[]
  /** Proposes a marker. @returns its index, once it is applied here */
  readonly propose: (value: Buffer, timeoutMs: number) => Promise<number>
}

type Finding = Verification | LogDivergedError | StateMachineError

/** A check that waits for digests. */
interface Check {
  readonly nodes: readonly number[]
  readonly digests: Map<number, string>
  readonly timer: Timer
  readonly finding: ReturnType<typeof Promise.withResolvers<Finding>>
}

/** Compares the states of the nodes, and reports when they differ or cannot be stored. */
export class Verifier {
  readonly #options: VerifierOptions
  /** By index. A finished check stays until the end of the turn, for its proposer. */
  readonly #checks = new Map<number, Check>()
  #problem: LogDivergedError | StateMachineError | undefined
  #concludedIndex = 0
  #digestMs: number | undefined

  constructor(options: VerifierOptions) {
    this.#options = options
  }

  /** What is wrong with the state, according to the latest conclusive check. */
  get problem(): LogDivergedError | StateMachineError | undefined {
    return this.#problem
  }

  /** How long the last digest took; undefined before this node's first check. */
  get digestMs(): number | undefined {
    return this.#digestMs
  }

  /** @param nodes including this one @throws LogDivergedError, StateMachineError, and the errors of `propose` */
  async verify(nodes: readonly number[], timeoutMs: number): Promise<Verification> {
    const index = await this.#propose({ kind: 'check', nodes, timeoutMs }, timeoutMs)
    const finding = await this.#checks.get(index)?.finding.promise
    if (finding === undefined) throw new LogUnavailableError('the comparison was interrupted; call verify again')
    if (finding instanceof Error) throw finding
    return finding
  }

  /** A marker with a value was applied. */
  applied(value: Buffer, index: number): void {
    const note = decodeLogValue(value) as Note
    if (note.kind === 'check' && note.nodes.includes(this.#options.node)) this.#begin(index, note.nodes, note.timeoutMs)
    if (note.kind === 'digest') this.#record(note.index, note.node, note.digest)
  }

  /** Concludes the open checks with the digests that they have. */
  close(): void {
    for (const index of this.#checks.keys()) this.#conclude(index)
  }

  #begin(index: number, nodes: readonly number[], timeoutMs: number): void {
    const { node, clock } = this.#options
    const timer = clock.after(timeoutMs, () => this.#conclude(index))
    const check = { nodes, digests: new Map(), timer, finding: Promise.withResolvers<Finding>() }
    this.#checks.set(index, check)
    const startMs = clock.monotonicMs()
    try {
      const digest = this.#options.digest()
      check.digests.set(node, digest)
      // If this fails, the others list this node as unanswered.
      this.#propose({ kind: 'digest', index, node, digest }, timeoutMs).catch(() => undefined)
    } catch (error) {
      this.#finish(index, check, new StateMachineError(`${toError(error).message}. ${GROWS}`, { cause: error }))
    }
    this.#digestMs = clock.monotonicMs() - startMs
  }

  #record(index: number, node: number, digest: string): void {
    const check = this.#checks.get(index)
    if (check === undefined || !check.digests.has(this.#options.node)) return
    check.digests.set(node, digest)
    if (check.digests.size === check.nodes.length) this.#conclude(index)
  }

  #conclude(index: number): void {
    const check = this.#checks.get(index)
    if (check === undefined || !check.digests.has(this.#options.node)) return
    const groups = groupsOf(check.digests)
    const unanswered = this.#options.members().filter((node) => !check.digests.has(node))
    const finding = groups.length > 1 ? new LogDivergedError(index, groups) : { index, equal: groups[0]!, unanswered }
    this.#finish(index, check, finding)
  }

  #finish(index: number, check: Check, finding: Finding): void {
    const { clock } = this.#options
    clock.cancel(check.timer)
    clock.after(0, () => this.#checks.delete(index))
    check.finding.resolve(finding)
    if (index <= this.#concludedIndex) return
    this.#concludedIndex = index
    this.#report(finding)
  }

  /** Logs a problem once, and again when it is resolved. */
  #report(finding: Finding): void {
    const { logger } = this.#options
    const before = this.#problem
    if (finding instanceof Error) {
      this.#problem = finding
      if (subjectOf(finding) !== subjectOf(before)) logger.error({ err: finding, code: finding.code }, finding.message)
    } else if (before !== undefined) {
      // A diverged node that did not answer is still diverged.
      if (before instanceof LogDivergedError && before.groups.flat().some((node) => finding.unanswered.includes(node)))
        return
      this.#problem = undefined
      logger.info({ index: finding.index }, 'the state can be stored, and is the same on all nodes that answered')
    }
  }

  #propose(note: Note, timeoutMs: number): Promise<number> {
    return this.#options.propose(encodeLogValue(note, 'the note'), timeoutMs)
  }
}

/** The nodes with equal digests, the largest group first. */
function groupsOf(digests: ReadonlyMap<number, string>): number[][] {
  const groups = new Map<string, number[]>()
  for (const [node, digest] of [...digests].sort(([a], [b]) => a - b)) groups.getOrInsert(digest, []).push(node)
  return [...groups.values()].sort((a, b) => b.length - a.length)
}

function subjectOf(problem: Error | undefined): string | undefined {
  return problem instanceof LogDivergedError ? JSON.stringify(problem.groups) : problem?.name
}

const GROWS = 'The log continues without snapshots, and grows on disk, until the state or snapshot() is corrected'
