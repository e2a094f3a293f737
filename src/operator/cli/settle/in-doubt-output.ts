import { bold, dim, printLine, printLines, red } from '../../../base/terminal.ts'
import {
  describeSiblingsOf,
  type InDoubtAnswer,
  type InDoubtBranch,
  type InDoubtResource,
} from '../../../coordinator/admin-api/index.ts'
import type { Settlement } from '../../../protocol/index.ts'
import { describeMs, printTable } from '../output.ts'
import { describeFinding, describeSettlement } from './descriptions.ts'

type Blocked = Pick<InDoubtBranch, 'sessions' | 'sessionCount' | 'tables' | 'tableCount'>

/** What happens to a prepared branch, by its transaction's decision. */
const MEANING: Readonly<Record<InDoubtBranch['decision']['kind'], string>> = {
  committed:
    'The coordinators commit the branch as soon as its database and session allow; a participant commits its own.',
  aborted:
    'The coordinators roll the branch back as soon as its database and session allow; a participant rolls back its own.',
  preparing: 'Votes are still missing. The coordinators decide at the transaction’s deadline at the latest.',
  unknown:
    'No coordinator has a record of the transaction. After the grace time the coordinators abort it and roll the branch back.',
  forgotten:
    'The transaction ended long ago. Committed ones are only forgotten without open branches, so this branch is rolled back.',
}

const GUARDED =
  'A part of the log was lost, perhaps with this decision, so the branch waits for an operator. See: concordat guard'

export const ORPHAN =
  'Only the log that it was begun against knows its decision. If that log is lost, see "Orphaned branches" in docs/operating/incidents.md'

const NOTHING_KNOWN =
  'No databases are configured (`resources`) and no participants are known, so the coordinators neither find nor settle branches that an application leaves behind. See: docs/reference/configuration.md'

const NO_DATABASES =
  'No databases are configured (`resources`). That is fine while applications use only these participants; branches left behind in a database are neither listed here nor settled.'

const UNLISTED =
  'BLOCKS ?: this branch is known only from the coordinators’ log. Its database or participant can’t be read (see STATE), or no longer has the branch but has not acknowledged the decision'

const HOLDS =
  'transactions, locks: in a key-value store. To see which transactions wait: concordat participant status --address HOST:PORT'

/** Older branches are shown with details even if no session waits for them. */
const DETAILS_FROM_MS = 5_000

/** Prints branches, what they block, and the free slots of each database. */
export function printInDoubt(answer: InDoubtAnswer): void {
  if (!answer.current)
    printLines([
      red(
        `No leader answers, so this is the view of node ${answer.node}: "committed" and "aborted" are final, everything else may be out of date.`,
      ),
      '',
    ])
  if (answer.resources.length === 0) {
    printLine(red(NOTHING_KNOWN))
    printAttention(answer)
    return
  }
  printBranchesAndResources(answer)
  if (!answer.resources.some(isDatabase)) printLine(NO_DATABASES)
  printAttention(answer)
}

interface Listing<Branch = InDoubtBranch> extends Pick<InDoubtAnswer, 'branchCount' | 'resources'> {
  readonly branches: readonly Branch[]
}

/** The words of the column DECISION, and their explanation below the table. */
export interface Legend<Branch> {
  /** Why it is unknown what a branch blocks. */
  readonly unlisted: string
  decisionOf(branch: Branch): string
  printMeanings(branches: readonly Branch[]): void
}

const OF_COORDINATORS: Legend<InDoubtBranch> = {
  unlisted: UNLISTED,
  decisionOf: ({ decision, orphan, guarded, isPromised, isStray }) =>
    `${decision.kind}${orphan ? ' (orphan)' : guarded ? ' (guarded)' : ''}${isPromised === false ? ', no vote' : isStray ? ' (left out of the commit)' : ''}`,
  printMeanings,
}

/** @param nothing the message to print if there is no branch */
export function printBranchesAndResources<Branch extends InDoubtBranch>(
  listing: Listing<Branch>,
  nothing = nothingIn(listing.resources),
  legend: Legend<Branch> = OF_COORDINATORS,
): void {
  if (listing.branches.length === 0) printLine(nothing)
  else printBranches(listing, legend)
  printUnattributed(listing.resources)
  printLine('')
  printResources(listing.resources)
}

function isDatabase({ kind }: InDoubtResource): boolean {
  return kind === 'postgres' || kind === 'mysql' || kind === 'mongodb'
}

/** Lists what needs an operator, until the operator acknowledges it. */
function printAttention({ attention }: InDoubtAnswer): void {
  const isOpen = ({ standing }: Settlement): boolean => standing === 'ordered'
  const unconfirmed = attention.settlements.filter(isOpen).map(describeOverride)
  printSection('Manual overrides, result unknown', 'repeat the command to learn the result', unconfirmed)
  const forced = new Set(attention.settlements.map(({ txid, branch }) => `${txid}/${branch}`))
  const found = attention.transactions.flatMap(({ txid, heuristics, heuristicMixed }) =>
    heuristics
      .filter(({ branch }) => !forced.has(`${txid}/${branch}`))
      .map(
        (each) => `${txid} branch ${each.branch}: ${describeFinding(each.found)}${heuristicMixed ? ' (MIXED)' : ''}`,
      ),
  )
  const ended = attention.settlements.filter((each) => !isOpen(each)).map(describeOverride)
  const hint = 'concordat settle TXID --acknowledge --reason "…"'
  printSection('Ended by hand, not acknowledged yet', hint, ended)
  printSection('Did not end as decided, not acknowledged yet', hint, found)
}

function describeOverride(settlement: Settlement): string {
  const { txid, branch, by, reason } = settlement
  return `${txid} branch ${branch}: ${describeSettlement(settlement)}, by ${by}: ${reason}`
}

function printSection(head: string, hint: string, lines: readonly string[]): void {
  if (lines.length === 0) return
  printLine(bold(`\n${head}`), ` (${hint})`)
  for (const line of lines) printLine(red(`  ${line}`))
}

function printBranches<Branch extends InDoubtBranch>(
  { branches, branchCount }: Listing<Branch>,
  legend: Legend<Branch>,
): void {
  printTable(
    ['TXID', 'BRANCH', 'RESOURCE', 'AGE', 'DECISION', 'BLOCKS'],
    branches.map((each) => [
      each.txid,
      String(each.branch),
      each.resource,
      `${each.ageIsBound ? '< ' : ''}${describeMs(each.ageMs)}`,
      legend.decisionOf(each),
      describeHeld(each),
    ]),
  )
  if (branchCount > branches.length) printLine(`… and ${branchCount - branches.length} younger ones: raise --limit`)
  for (const each of branches) if (hasDetails(each)) printDetails(`${each.txid}, branch ${each.branch}`, each)
  printSiblings(branches)
  printLine('')
  legend.printMeanings(branches)
  printColumnNotes(branches, legend.unlisted)
}

/** For each transaction whose decision is not known, prints the evidence from its other branches. */
export function printSiblings(branches: readonly InDoubtBranch[]): void {
  for (const each of branches) {
    if (each.guarded && each === branches.find(({ txid }) => txid === each.txid)) {
      printLine(bold(`\n${each.gid}`), ` in ${each.resource}`)
      printLine(`  ${describeSiblingsOf(each, branches)}`)
    }
  }
}

/** A summary of what a branch blocks. */
export function describeHeld({ holds, isListed, ...blocked }: InDoubtBranch): string {
  if (!isListed) return '?'
  if (holds === undefined) return describeBlocked(blocked)
  const waiting = holds.waiting === 0 ? [] : [count(holds.waiting, 'transaction')]
  return [...waiting, count(holds.locks, 'lock')].join(', ')
}

function describeBlocked({ sessionCount, tableCount }: Blocked): string {
  const parts = [
    ...(sessionCount === 0 ? [] : [count(sessionCount, 'session')]),
    ...(tableCount === 0 ? [] : [count(tableCount, 'table')]),
  ]
  return parts.length === 0 ? '-' : parts.join(', ')
}

/** Under load there are always some young branches that block nothing; their row in the table is enough. */
function hasDetails({ sessionCount, tables, vacuum, ageMs }: InDoubtBranch): boolean {
  if (sessionCount > 0) return true
  return ageMs >= DETAILS_FROM_MS && (tables.length > 0 || vacuum?.isOldest === true)
}

/** Locks, vacuum and waiting sessions, one line each. */
export function printDetails(title: string, what: Blocked & Partial<Pick<InDoubtBranch, 'vacuum' | 'owner'>>): void {
  printLine(bold(`\n${title}`), what.owner === undefined ? '' : ` (prepared by ${what.owner})`)
  const more = (total: number, listed: number): string => (total > listed ? ` … and ${total - listed} more` : '')
  if (what.tables.length > 0) {
    const names = what.tables.map(({ name, mode }) => `${name} (${mode})`).join(', ')
    printLine(`  locks     ${names}${more(what.tableCount, what.tables.length)}`)
  }
  if (what.vacuum?.isOldest === true)
    printLine(
      `  vacuum    held back by this branch more than by anything else; transaction ids used since: ${what.vacuum.xids}`,
    )
  for (const { id, user, client, waitMs, waitsFor, behind, statement } of what.sessions) {
    const who = [user, client].filter((each) => each !== undefined).join('@')
    const since = waitMs === undefined ? '' : `${describeMs(waitMs)} `
    const target = behind === undefined ? `for ${waitsFor}` : `behind session ${behind} for ${waitsFor}`
    printLine(`  waiting   session ${id}${who === '' ? '' : ` (${who})`}: ${since}${target}`)
    if (statement !== undefined) printLine(dim(`            ${statement}`))
  }
  if (what.sessionCount > what.sessions.length)
    printLine(`           ${more(what.sessionCount, what.sessions.length)} sessions`)
}

function printMeanings(branches: readonly InDoubtBranch[]): void {
  for (const [kind, meaning] of Object.entries(MEANING)) {
    if (branches.some(({ decision, guarded }) => decision.kind === kind && !guarded)) printLine(`${kind}: ${meaning}`)
  }
  if (branches.some(({ orphan }) => orphan)) printLine(red(`orphan: ${ORPHAN}`))
  if (branches.some(({ guarded, orphan }) => guarded && !orphan)) printLine(red(`guarded: ${GUARDED}`))
}

function printColumnNotes(branches: readonly InDoubtBranch[], unlisted: string): void {
  if (branches.some(({ ageIsBound }) => ageIsBound))
    printLine(
      'AGE <: the database or service stores no prepare time, so this is the age of the transaction, by its client’s clock',
    )
  if (branches.some(({ isListed }) => !isListed)) printLine(unlisted)
  if (branches.some(({ holds }) => holds !== undefined)) printLine(HOLDS)
}

function printUnattributed(resources: readonly InDoubtResource[]): void {
  for (const { name, unattributed } of resources) {
    if (unattributed.sessionCount + unattributed.tableCount > 0)
      printDetails(
        `${name}: its prepared branches also block ${describeBlocked(unattributed)}; the database does not say which branch`,
        unattributed,
      )
  }
}

/** Names the databases and participants that could not be read, because they may hold branches. */
function nothingIn(resources: readonly InDoubtResource[]): string {
  const unreadable = resources.filter(({ error }) => error !== undefined).map(({ name }) => name)
  if (unreadable.length === 0) return 'No branch is in doubt.'
  return `No branch is in doubt in the places that could be read. Could not read: ${unreadable.join(', ')}`
}

function printResources(resources: readonly InDoubtResource[]): void {
  printTable(
    ['RESOURCE', 'KIND', 'IN DOUBT', 'SLOTS USED', 'SLOTS LEFT', 'FOREIGN', 'STATE'],
    resources.map(({ name, kind, inDoubt, slots, foreign, error, resolverError }) => [
      name,
      kind,
      error === undefined ? String(inDoubt) : '?',
      slots === undefined ? '-' : `${slots.used} of ${slots.max}`,
      slots === undefined ? '-' : String(Math.max(0, slots.max - slots.used)),
      error === undefined ? String(foreign.here + foreign.elsewhere) : '?',
      error ?? resolverError ?? 'ok',
    ]),
  )
  for (const { name, notes } of resources) for (const note of notes) printLine(`${name}: ${note}`)
}

function count(n: number, word: string): string {
  return `${n} ${word}${n === 1 ? '' : 's'}`
}
