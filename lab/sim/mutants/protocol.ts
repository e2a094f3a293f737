import { asVariant, type Mutant, mutant, targeted } from './mutant.ts'

/** Mistakes in two-phase commit, in the ledger, and around the databases. */
export const PROTOCOL_MUTANTS: readonly Mutant[] = [
  asVariant(
    'answer-before-commit-is-logged',
    mutant(
      'told-at-append',
      'the caller gets "committed" when the leader has appended the decision, not when it is committed and applied',
      'src/coordinator/commit/leading-coordinator.ts',
      '    this.#queue.add({ command: this.#firstRecord(proposer, boundedMs, branches), proposer, reserve: false })\n',
      "    const first = this.#firstRecord(proposer, boundedMs, branches)\n    this.#queue.add({ command: first, proposer, reserve: false })\n    if (first.kind === 'commit') this.#answerAll(proposer, { kind: 'outcome', outcome: { kind: 'committed' } })\n",
    ),
  ),
  asVariant(
    'answer-before-abort-is-logged',
    mutant(
      'abort-from-stale-state',
      'an unknown transaction is called aborted without the record that forbids its commit (presumed abort, P5)',
      'src/coordinator/commit/leading-coordinator.ts',
      '    return this.#abortUnknown(tombstone, reply)\n',
      "    return { kind: 'outcome', outcome: { kind: 'aborted', reason: 'presumed', participant: undefined } }\n",
    ),
  ),
  mutant(
    'commits-before-every-vote',
    'the coordinator decides to commit at the first vote',
    'src/coordinator/commit/vote-round.ts',
    '    this.#branches.set(branch, { ...record, vote, evidence })\n    if (this.#missing.size === 0)',
    '    this.#branches.set(branch, { ...record, vote, evidence })\n    if (this.#missing.size >= 0)',
  ),
  asVariant(
    'forget-unacknowledged',
    mutant(
      'forgets-before-every-ack',
      'a transaction is completed when the first branch has acknowledged',
      'src/coordinator/commit/decision-delivery.ts',
      '    if (delivery.branches.length > 0) return\n    this.#undelivered.delete(txid)',
      '    this.#undelivered.delete(txid)',
    ),
  ),
  mutant(
    'decisions-not-told-again',
    'a new leader does not tell the decisions that its predecessor left undelivered (P7)',
    'src/coordinator/commit/leading-coordinator.ts',
    "if (effect.kind === 'decided') this.delivery.start(effect.txid, effect.outcome, effect.branches)\n      else this.carryOut(effect)",
    "if (effect.kind !== 'decided') this.carryOut(effect)",
  ),
  {
    name: 'last-decision-wins',
    variant: 'second-decision-wins',
    // Either of the two checks hides a mistake in the other: a leader proposes one decision for each transaction, and
    // the ledger accepts one.
    mistake: 'an abort is written while a commit is under way, and the later record overturns the first (P2)',
    edits: [
      {
        file: 'src/coordinator/ledger/apply.ts',
        find: '  if (isAnswered(state, open, txid, undefined, effects)) return\n  // P5: also for an unknown txid.',
        replace:
          '  if (open === undefined && isAnswered(state, open, txid, undefined, effects)) return\n  if (open !== undefined) state.open.delete(txid)\n  // P5: also for an unknown txid.',
      },
      {
        file: 'src/coordinator/commit/leading-coordinator.ts',
        find: 'if (open !== undefined) {\n      open.wait(this.#withAbortDelivery(',
        replace: 'if (open?.round !== undefined) {\n      open.wait(this.#withAbortDelivery(',
      },
    ],
  },
  mutant(
    'watermark-not-checked',
    'a commit that is older than the watermark is taken although its abort may have been forgotten',
    // Both the ledger and the coordinator's check of a request use this function.
    'src/coordinator/ledger/knowledge.ts',
    'return state.watermarkMs > 0 && txidTimeMs(txid) < state.watermarkMs',
    'return state.watermarkMs > 0 && txidTimeMs(txid) < 0',
  ),
  asVariant(
    'commit-before-votes',
    mutant(
      'vote-before-prepare',
      'an application asks for the decision while its databases are still preparing',
      'src/client/branches/database-branch.ts',
      'vote = await (this.session ?? (await this.opening)).prepare()',
      "vote = (void (this.session ?? (await this.opening)).prepare(), { kind: 'commit', evidence: undefined })",
    ),
  ),
  mutant(
    'lost-prepare-is-an-abort-elsewhere',
    'an application that does not receive the decision rolls its branches back instead of asking',
    'src/client/commit/committer.ts',
    "    outcomes.remember(txid, { kind: 'undecided' })\n",
    "    void finisher.finish(tx, 'abort').catch(() => undefined)\n    return new OutcomeUnknownError(txid, what, { cause })\n",
  ),
  targeted(
    'pausedApplications',
    mutant(
      'resolver-presumes-without-asking',
      'the resolver rolls back the branch of a transaction that it has not heard of',
      'src/coordinator/resolver/branch-settler.ts',
      "    case 'preparing':\n    case 'unknown':\n      return undefined\n    default:",
      "    case 'preparing':\n      return undefined\n    case 'unknown':\n      return 'abort'\n    default:",
    ),
  ),
  targeted(
    'meddlingAdministrator',
    mutant(
      'resolver-takes-absence-for-success',
      'a committed branch that is not listed any more is acknowledged without evidence',
      'src/coordinator/resolver/branch-settler.ts',
      "return decision === 'commit' ? evidence === 'committed' : evidence !== 'committed'",
      'return true',
    ),
  ),
  {
    name: 'poisoned-branch-commits',
    // Either of the two checks hides a mistake in the other: the committer looks for errors, and so does the branch at
    // PREPARE.
    mistake: 'an error inside a MariaDB branch does not spoil it, so half of its work is prepared',
    edits: [
      {
        file: 'src/client/commit/committer.ts',
        find: '    throw votedAbort(txid, participant, objection)\n',
        replace: '',
      },
      {
        file: 'src/databases/sql/branch/branch-lifecycle.ts',
        find: 'const obstacle = this.#obstacle\n',
        replace: 'const obstacle = this.#obstacle === queue.work.poisonedBy ? held.lost : this.#obstacle\n',
      },
    ],
  },
  {
    profile: 'targeted',
    scene: 'clockSetBack',
    ...mutant(
      'wall-clock-deadline',
      'deadlines and re-sends follow the wall clock, which jumps',
      'src/coordinator/commit/leading-coordinator.ts',
      '    const shared = { clock, participants, prng, options }\n',
      // As in a timing wheel, the time does not go back: after a jump backwards it stops.
      `    let latestMs = 0
    const after = (delayMs, task, dueMs = (latestMs = Math.max(latestMs, clock.wallMs())) + delayMs, handle = {}) =>
      Object.assign(handle, {
        timer: clock.after(delayMs, () => (clock.wallMs() < dueMs ? after(dueMs - clock.wallMs(), task, dueMs, handle) : task())),
      })
    const byWall = { after, cancel: ({ timer }) => clock.cancel(timer), monotonicMs: () => clock.monotonicMs() }
    const shared = { clock: byWall, participants, prng, options }
`,
    ),
  },
]
