import { edit, type Mutant, mutant, targeted, variantOf } from './mutant.ts'

const RECORDER = 'src/coordinator/commit/claim-recorder.ts'
const OWNERSHIP = 'src/coordinator/ledger/ownership.ts'
const ISSUER = 'src/client/issuer.ts'

/** Mistakes in the identity of a log and in claims, after which a log owns the wrong txids (P7, P9). */
export const CLAIM_MUTANTS: readonly Mutant[] = [
  variantOf('fixed-log-id', 'logs', 'every new log has the same id', edit(RECORDER, '    randomFill(random)\n', '')),
  variantOf(
    'no-creation-time',
    'logs',
    'a new log owns legacy txids from before its creation',
    edit(RECORDER, 'createdMs: isNew ? nowMs : 0,', 'createdMs: 0,'),
  ),
  variantOf(
    'unmarked-txid',
    'logs',
    'a txid that names an issuer is owned by its time, like a legacy one',
    edit(
      OWNERSHIP,
      'if (issuer === undefined) return madeMs >= identity.createdMs',
      'if (madeMs >= identity.createdMs) return true',
    ),
  ),
  variantOf(
    'shared-issuer',
    'logs',
    'all clients have the same issuer id',
    edit(ISSUER, 'this.id = random.readUInt32BE(0) as IssuerId', 'this.id = 1 as IssuerId'),
    edit(RECORDER, '&& ledger.hasIssuer(issuer)', '&& false'),
  ),
  variantOf(
    'txid-time-decreases',
    'logs',
    'an issuer continues after its clock was set back, and takes the earlier txids for claimed',
    edit(
      'src/client/txid-source.ts',
      'this.#sharedIssuer?.canIssue(nowMs) !== true',
      'this.#sharedIssuer === undefined',
    ),
    // Without this, the issuer refuses such txids before they are prepared.
    edit(
      ISSUER,
      'return madeMs >= this.#fromMs && madeMs < this.#claimedMs',
      'return (madeMs >= this.#fromMs || madeMs < this.#firstMs) && madeMs < this.#claimedMs',
    ),
    edit(ISSUER, '  #offeredMs = 0\n', '  #offeredMs = 0\n  #firstMs = 0\n'),
    edit(ISSUER, 'this.#newestMs = this.#fromMs =', 'this.#firstMs = this.#newestMs = this.#fromMs ='),
  ),
  variantOf(
    'prepare-before-claim',
    'logs',
    'a client prepares its branches without waiting for the claim',
    edit('src/client/commit/log-committer.ts', 'if (!tx.isClaimed && !(await', 'if (false && !(await'),
  ),
  variantOf(
    'confirm-before-claim-is-logged',
    'logs',
    'a leader confirms a claim when it has appended the record',
    edit(RECORDER, 'accepted: () => {}, dropped', 'accepted: () => this.claimed(request), dropped'),
  ),
  variantOf(
    'reclaim-confirmed-span',
    'logs',
    'each claim repeats the confirmed spans, so a copy of the log gets those that it missed',
    edit(ISSUER, 'fromMs: this.#claimedMs, beforeMs', 'fromMs: this.#fromMs, beforeMs'),
  ),
  variantOf(
    'claim-fills-gap',
    'logs',
    'a claim after a gap extends the span over the gap, which another log has confirmed',
    edit(OWNERSHIP, 'known !== undefined && fromMs <= known.beforeMs', 'known !== undefined'),
  ),
  variantOf(
    'late-claim-lowers-start',
    'logs',
    'a late claim lowers the start of the span, across a gap',
    edit(OWNERSHIP, 'fromMs: known.fromMs, beforeMs', 'fromMs: Math.min(known.fromMs, fromMs), beforeMs'),
  ),
  variantOf(
    'late-claim-lowers-end',
    'logs',
    'a late claim lowers the end of the span',
    edit(
      OWNERSHIP,
      'beforeMs: Math.max(known.beforeMs, beforeMs) }',
      'beforeMs: Math.max(known.fromMs + 1, beforeMs) }',
    ),
  ),
  variantOf(
    'claim-ignores-log-id',
    'logs',
    'a leader records a claim that names another log',
    edit(RECORDER, 'logId !== request.logId ||', 'request.logId === undefined ||'),
  ),
  variantOf(
    'reoffer-unanswered-claim',
    'logs',
    'a span that may have reached one log is offered to the next',
    edit(ISSUER, 'Math.max(this.#claimedMs, this.#offeredMs)', 'this.#claimedMs'),
  ),
  targeted(
    'restoredBesideTheOriginal',
    variantOf(
      'restore-keeps-claims',
      'targeted',
      'a restored log keeps its claims, and relies on the time of its guard',
      edit(OWNERSHIP, 'for (const claim of claims.values()) {', 'for (const claim of []) {'),
    ),
  ),
  targeted(
    'restoredBesideTheOriginal',
    variantOf(
      'restore-keeps-log-id',
      'targeted',
      'a restored log keeps the id of its original',
      edit(OWNERSHIP, '    logId: hasher.hex(),\n', ''),
    ),
  ),
  targeted(
    'commitsAtAFrozenLeader',
    mutant(
      'deposed-leader-refuses-foreign',
      'a leader refuses a txid as foreign without confirming that it still leads',
      'src/coordinator/commit/leading-coordinator.ts',
      '    const deposed = (): void =>',
      "    if (!this.#ended) return refusal('TXN_FOREIGN')\n    const deposed = (): void =>",
    ),
  ),
  {
    profile: 'participants',
    ...mutant(
      'abort-before-claim',
      'a client reports an abort before its txid is claimed',
      'src/client/commit/finisher.ts',
      'if (issuer !== undefined && (await',
      'if (false && (await',
    ),
  },
  {
    profile: 'logs',
    ...mutant(
      'orphans-not-reported',
      'the resolver does not count the branches that belong to another log',
      'src/coordinator/resolver/in-doubt-scanner.ts',
      'cluster !== clusterId || coordinator.needsOperator(txid))',
      'cluster !== clusterId)',
    ),
  },
]
