import { type Edit, edit, type Mutant, targeted, variantOf } from './mutant.ts'

// A log must not judge a txid that is foreign, guarded, or in the span of a lifted guard. There are four ways to judge
// one: to presume abort, to accept a commit or an abort request, and to answer "forgotten".

const LEADER = 'src/coordinator/commit/leading-coordinator.ts'
const LEDGER = 'src/coordinator/ledger/ledger.ts'

const MAY_PRESUME = ': !isLost && !isForeign && !running.has(txid)'
const MAY_ABORT = 'if (this.#claims.isForeign(txid) || this.#parts.ledger.isLost(txid))'
const MAY_FORGET = '(this.isLost(txid) || this.isForeign(txid))'
const LEADER_GUARD = '    if (this.#parts.ledger.isGuarded(txid)) return guardedRefusal()\n'
const LEDGER_GUARD = "  if (isGuarded(state, txid)) return refuse(effects, txid, 'guarded')\n"

/** The leader's check of the guard, found by the line after it. */
function skipLeaderGuard(nextLine: string): Edit {
  return edit(LEADER, `${LEADER_GUARD}${nextLine}`, nextLine)
}

/** The ledger checks the guard again. This check is found by the line before it. */
function skipLedgerGuard(fields: string): Edit {
  const line = `  const { ${fields} } = command\n`
  return edit('src/coordinator/ledger/apply.ts', `${line}${LEDGER_GUARD}`, line)
}

const LEDGER_ABORTS_GUARDED = skipLedgerGuard('txid, reason, participant, branches')

/** Mistakes after which a log judges a transaction whose decision it may lack (P9). */
export const JUDGEMENT_MUTANTS: readonly Mutant[] = [
  variantOf(
    'presume-foreign',
    'logs',
    'a log presumes abort for a transaction of another log',
    edit(LEADER, MAY_PRESUME, ': !isLost && !running.has(txid)'),
  ),
  variantOf(
    'commit-foreign',
    'logs',
    'a log commits a transaction of another log',
    edit(LEADER, '    if (this.#claims.isForeign(txid)) return this.#refuseForeign(reply)\n', ''),
  ),
  variantOf(
    'abort-foreign',
    'logs',
    'a log accepts an abort request for a transaction of another log',
    edit(LEADER, MAY_ABORT, 'if (this.#parts.ledger.isLost(txid))'),
  ),
  variantOf(
    'forgotten-foreign',
    'logs',
    'a log answers "forgotten" for a transaction of another log',
    edit(LEDGER, MAY_FORGET, 'this.isLost(txid)'),
  ),
  variantOf(
    'presume-guarded',
    'logs',
    'a restored log presumes abort for a guarded transaction',
    edit(LEADER, '    if (ledger.isGuarded(txid)) return guardedRefusal()\n', ''),
    LEDGER_ABORTS_GUARDED,
  ),
  variantOf(
    'commit-guarded',
    'logs',
    'a restored log commits a guarded transaction',
    skipLeaderGuard('    const open ='),
    skipLedgerGuard('txid, branches: named'),
  ),
  variantOf(
    'abort-guarded',
    'logs',
    'a restored log accepts an abort request for a guarded transaction',
    skipLeaderGuard('    const participant ='),
    LEDGER_ABORTS_GUARDED,
  ),
  targeted(
    'restoredWithLegacyTxids',
    variantOf(
      'forgotten-guarded',
      'targeted',
      'a restored log takes a guarded transaction for forgotten when the watermark has passed it',
      edit('src/coordinator/ledger/knowledge.ts', "  if (isGuarded(state, txid)) return { kind: 'unknown' }\n", ''),
    ),
  ),
  variantOf(
    'presume-lifted',
    'logs',
    'a restored log presumes abort once its guard is lifted',
    edit(LEADER, MAY_PRESUME, ': !isForeign && !running.has(txid)'),
  ),
  targeted(
    'restoredWithLegacyTxids',
    variantOf(
      'commit-lifted',
      'targeted',
      'a restored log commits a transaction of the lost part once its guard is lifted',
      edit(LEADER, "    if (this.#parts.ledger.isLost(txid)) return refusal('TXN_TOO_OLD')\n", ''),
    ),
  ),
  variantOf(
    'abort-lifted',
    'logs',
    'a restored log accepts an abort request for a transaction of the lost part once its guard is lifted',
    edit(LEADER, MAY_ABORT, 'if (this.#claims.isForeign(txid))'),
  ),
  variantOf(
    'forgotten-lifted',
    'logs',
    'a restored log answers "forgotten" for a transaction of the lost part once its guard is lifted',
    edit(LEDGER, MAY_FORGET, 'this.isForeign(txid)'),
  ),
]
