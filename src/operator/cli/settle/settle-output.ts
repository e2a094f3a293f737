import { bold, printLine, red } from '../../../base/terminal.ts'
import type { ForceAnswer, ForceStanding, InDoubtBranch, SettleAnswer } from '../../../coordinator/admin-api/index.ts'
import type { BranchRecord, Decision, Knowledge, Settlement } from '../../../protocol/index.ts'
import { databaseOf } from '../../../protocol/index.ts'
import { describeMs, printTable } from '../output.ts'
import { describeAbort, describeSettlement, FOUND } from './descriptions.ts'
import { describeHeld, ORPHAN, printDetails, printSiblings } from './in-doubt-output.ts'

const DECISION: Readonly<Record<Knowledge['kind'], string>> = {
  committed: 'committed',
  aborted: 'aborted',
  preparing: 'votes are still missing. The coordinators decide at its deadline at the latest',
  unknown: 'no coordinator has a record of it. Ending a branch by hand aborts the transaction for good first',
  forgotten: 'it ended long ago. Committed ones are only forgotten without open branches, so it was aborted',
}

const GUARDED = 'the decision may be in another log, or in a lost part of this one. See: concordat guard'

const STANDING: Readonly<Record<ForceStanding, string>> = {
  asDecided: 'follows the decision.',
  against: 'goes AGAINST the decision: the transaction would be half done. Needs --against-decision.',
  noDecision: 'is your own decision, because this log has none. Check the evidence. Needs --without-decision.',
  tooEarly: 'is not possible yet: votes are still missing.',
}

/** What is known about a transaction, with or without a fleet. */
type TransactionState = Omit<SettleAnswer, 'node'>

/** Prints a transaction's decision and branches, before anything is changed. */
export function printTransaction(known: TransactionState): void {
  const unknown = known.prepared.some(({ orphan }) => orphan) ? `an orphan. ${ORPHAN}` : GUARDED
  printLine(bold(known.txid), ': ', known.guarded ? red(unknown) : DECISION[known.decision.kind], cause(known))
  printBranches(known)
  printSiblings(known.prepared)
  for (const { resource, error } of known.unseen)
    printLine(red(`${resource} could not be read, so it may hold more branches: ${error}`))
  if (known.transaction?.heuristicMixed) printLine(red('MIXED: its branches ended differently'))
  for (const each of known.prepared) {
    if (each.sessions.length + each.tables.length > 0 || each.vacuum?.isOldest)
      printDetails(`branch ${each.branch}`, each)
  }
  printOptions(known)
  if (known.settlements.length === 0) return
  printLine('\nSettled by hand so far:')
  printSettlements(known.settlements)
}

/** Prints operators' overrides. */
export function printSettlements(settlements: readonly Settlement[]): void {
  if (settlements.length === 0) {
    printLine('No branch was settled by hand.')
    return
  }
  printTable(
    ['TIME', 'TXID', 'BRANCH', 'RESULT', 'OPERATOR', 'REASON'],
    settlements.map((each) => [
      new Date(each.atMs).toISOString(),
      each.txid,
      String(each.branch),
      describeSettlement(each),
      each.by,
      each.reason,
    ]),
  )
}

/** Prints how a forced branch ended. */
export function printForced({ settlement }: ForceAnswer): void {
  const { txid, branch, standing, evidence } = settlement
  const recorded = evidence === '' ? '' : ' The log records this with your name and reason.'
  const line = `\nbranch ${branch} of ${txid}: ${describeSettlement(settlement)}.${recorded}`
  printLine(standing === 'asDecided' ? line : red(line))
  if (standing !== 'asDecided')
    printLine(`concordat in-doubt reports it until you run: concordat settle ${txid} --acknowledge --reason "…"`)
}

/** Prints which branches an operator can settle, and which only their participant can end. */
function printOptions({ prepared, forcing, guarded }: TransactionState): void {
  const others = new Set(
    prepared.filter(({ endedBy }) => endedBy === 'participant' && !guarded).map(({ resource }) => resource),
  )
  if (prepared.length > 0) printLine('')
  for (const name of others)
    printLine(
      `Only ${name} can end its branch, and it does so as soon as it receives the decision. Check that it runs and reaches the coordinators: concordat status`,
    )
  if (
    prepared.some(({ endedBy, isListed, isStray }) => (endedBy === 'coordinators' || guarded) && isListed && !isStray)
  )
    for (const action of ['commit', 'abort'] as const) printStanding(action, forcing[action])
}

function cause({ decision }: TransactionState): string {
  return decision.kind === 'aborted' ? ` (${describeAbort(decision)})` : ''
}

function printStanding(action: Decision, standing: ForceStanding): void {
  const line = `To ${action} a branch ${STANDING[standing]}`
  printLine(standing === 'asDecided' ? line : red(line))
}

function printBranches(known: TransactionState): void {
  const numbers = new Set([
    ...(known.transaction?.branches ?? []).map(({ branch }) => branch as number),
    ...known.prepared.map(({ branch }) => branch),
    ...(known.transaction?.heuristics ?? []).map(({ branch }) => branch as number),
  ])
  if (numbers.size === 0) {
    printLine('No branches of it are known, and none is in doubt in the places that could be read.')
    return
  }
  printTable(
    ['BRANCH', 'PARTICIPANT', 'VOTE', 'STATE', 'AGE', 'BLOCKS'],
    [...numbers].sort((a, b) => a - b).map((number) => row(number, known)),
  )
}

function row(
  number: number,
  { transaction, prepared, ended, settlements, unseen }: TransactionState,
): readonly string[] {
  const record = transaction?.branches.find(({ branch }) => branch === number)
  const held = prepared.find(({ branch }) => branch === number)
  const finding = transaction?.heuristics.find(({ branch }) => branch === number)
  const proof = ended.find(({ branch }) => branch === number)?.evidence
  const byHand = settlements.findLast((each) => each.branch === number && each.action !== 'acknowledge')?.found
  const location = held?.resource ?? (record && (databaseOf(record) ?? record.participant))
  // A service with several URLs is listed as `NAME at URL`, with the URL that did not answer.
  const isUnreadable = unseen.some(({ resource }) => resource === location || resource.startsWith(`${location} at `))
  const state = stateOf({ record, held, byHand, found: finding?.found, proof, isUnseen: isUnreadable })
  return [
    String(number),
    location ?? '?',
    record === undefined ? '?' : (record.vote ?? 'not in the log'),
    state,
    held === undefined ? '-' : `${held.ageIsBound ? '< ' : ''}${describeMs(held.ageMs)}`,
    held === undefined ? '-' : describeHeld(held),
  ]
}

/** Everything known about one branch. */
interface KnownBranch {
  readonly record: BranchRecord | undefined
  readonly held: InDoubtBranch | undefined
  readonly byHand: keyof typeof FOUND | undefined
  readonly found: keyof typeof FOUND | undefined
  readonly proof: 'committed' | 'aborted' | 'none' | undefined
  readonly isUnseen: boolean
}

function stateOf({ record, held, byHand, found, proof, isUnseen: isUnreadable }: KnownBranch): string {
  if (held?.isStray) return 'left out of the commit: can only be rolled back'
  if (held?.isListed) return held.isPromised === false ? 'no vote: can only be rolled back' : 'prepared'
  if (record?.vote === 'readOnly') return 'read only: nothing to end'
  if (byHand !== undefined && byHand !== 'none') return `${FOUND[byHand]} (by hand)`
  if (found !== undefined) return `${FOUND[found]} (as found)`
  if (proof === undefined && isUnreadable) return 'unknown: could not be read'
  if (held !== undefined) return 'gone there, but not acknowledged'
  if (proof === undefined)
    return record?.kind === 'local'
      ? 'not found: ended, or its database is not configured'
      : 'not in doubt: ended, or has not voted yet'
  return proof === 'none' ? 'ended; its database has no evidence how' : `${FOUND[proof]} (proven by its database)`
}
