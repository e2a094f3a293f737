import {
  confirmationPhrase,
  describeSiblingsOf,
  type ForceStanding,
  type InDoubtBranch,
  type InDoubtResource,
} from '../../../../coordinator/admin-api/index.ts'
import type { Decision, Knowledge } from '../../../../protocol/index.ts'
import { wholeSeconds } from './finding.ts'
import { type Obstacle, obstacleOf } from './obstacle.ts'
import { YOUNG_MS } from './rows.ts'

/** A branch in doubt, as pages show it. */
export interface BranchCard {
  readonly txid: string
  readonly branch: number
  readonly where: string
  readonly sinceMs: number
  /** The age is an upper bound: the database stores no prepare time. */
  readonly isBound: boolean
  /** `unsure`: no leader or deciding database answers. `noRow`, `foreign` and `stray` occur only with a deciding database. */
  readonly decision: Knowledge['kind'] | 'lost' | 'orphan' | 'unsure' | 'noRow' | 'foreign' | 'stray'
  /** Its database or participant lists it. If not, what it blocks is unknown. */
  readonly isListed: boolean
  readonly sessionCount: number
  readonly tables: readonly string[]
  readonly sessions: readonly WaitingSession[]
  /** What happens to it without intervention; `obstacle` is why that has not happened yet. */
  readonly next: string
  readonly obstacle: Obstacle | undefined
  readonly byHand: ByHand
  /** What an operator can do here. Empty where the page knows too little. */
  readonly orders: readonly BranchOverride[]
}

/** An override for one branch, as an operator submits it in the browser. */
export interface BranchOverride {
  readonly action: Decision
  readonly mean: 'asDecided' | 'againstDecision' | 'withoutDecision'
  /** The confirmation phrase, which prevents an override by habit. */
  readonly words: string
  readonly consequence: string
  /** The equivalent CLI command. */
  readonly command: string
}

export interface WaitingSession {
  readonly who: string
  readonly sinceMs: number | undefined
  readonly waitsFor: string
  readonly statement: string | undefined
}

/** Whether an operator may settle the branch, with an explanation and the command. */
export interface ByHand {
  readonly isSafe: boolean
  readonly text: string
  readonly command: string | undefined
}

/** When a branch was seen, and whether a leader saw it. */
export interface Viewpoint {
  readonly atMs: number
  /** A leader reported the decision. Only a leader can settle a branch. */
  readonly isCurrent: boolean
  /** The log accepts no entry: neither a decision nor the record that precedes an override. */
  readonly isLogFull?: boolean
  /** Viewers learn how many sessions a branch blocks, but not whose they are. */
  readonly showsSessions: boolean
  /** All branches that were seen, for the siblings of an orphan. */
  readonly all?: readonly InDoubtBranch[] | undefined
}

export function branchCard(
  branch: InDoubtBranch,
  place: InDoubtResource | undefined,
  { atMs, isCurrent, isLogFull, showsSessions, all = [] }: Viewpoint,
  forcing?: Forcing,
): BranchCard {
  const { txid, branch: number, resource, ageMs, ageIsBound, sessionCount, holds } = branch
  const card: BranchCard = {
    txid,
    branch: number,
    where: resource,
    sinceMs: wholeSeconds(atMs - ageMs),
    isBound: ageIsBound,
    decision: decisionOf(branch, isCurrent),
    isListed: branch.isListed,
    sessionCount: sessionCount + (holds?.waiting ?? 0),
    tables: branch.tables.map(({ name }) => name),
    sessions: (showsSessions ? branch.sessions : []).map(({ id, user, client, waitMs, waitsFor, statement }) => ({
      who: [`session ${id}`, user, client].filter((each) => each !== undefined).join(', '),
      sinceMs: waitMs === undefined ? undefined : wholeSeconds(atMs - waitMs),
      waitsFor,
      statement,
    })),
    next: isCurrent ? nextOf(branch) : 'Nothing, until the coordinators have a leader again.',
    obstacle: obstacleOf(place),
    byHand: isCurrent ? byHandOf(branch, all) : NO_LEADER,
    orders: forcing === undefined ? [] : overridesFor(branch, forcing),
  }
  return isCurrent && isLogFull ? whileLogIsFull(card) : card
}

/** A branch that the log does not know may have a commit request that is waiting for space. */
function whileLogIsFull(card: BranchCard): BranchCard {
  const text = 'Not possible now: the log can’t record an override. Do not end it in the database itself.'
  const locked = { ...card, byHand: { isSafe: false, text, command: undefined }, orders: [] }
  if (card.decision !== 'unknown' && card.decision !== 'preparing') return locked
  return { ...locked, decision: 'preparing', next: 'Nothing, until the log has space for its decision.' }
}

/** Sets young branches apart. Of the others, those that block most sessions come first, and then the oldest. */
export function sortedCards<Branch extends InDoubtBranch>(
  branches: readonly Branch[],
  cardOf: (branch: Branch) => BranchCard,
): Readonly<Record<'old' | 'young', readonly BranchCard[]>> {
  const old = branches.filter(({ ageMs }) => ageMs >= YOUNG_MS).map(cardOf)
  return {
    old: old.sort((a, b) => b.sessionCount - a.sessionCount || a.sinceMs - b.sinceMs || byId(a, b)),
    young: branches.filter(({ ageMs }) => ageMs < YOUNG_MS).map(cardOf),
  }
}

/** The leader lists branches by age, which varies with the time that each database takes to answer. */
export function byId(a: BranchCard, b: BranchCard): number {
  return a.txid.localeCompare(b.txid) || a.branch - b.branch
}

function decisionOf(
  { guarded, orphan, decision: { kind } }: InDoubtBranch,
  isCurrent: boolean,
): BranchCard['decision'] {
  if (orphan) return 'orphan'
  if (guarded) return 'lost'
  return isCurrent || kind === 'committed' || kind === 'aborted' ? kind : 'unsure'
}

/** How each of the two overrides compares to the decision. */
export type Forcing = Readonly<Record<Decision, ForceStanding>>

function overridesFor(
  { txid, branch, resource, endedBy, isListed, guarded, isPromised, isStray }: InDoubtBranch,
  forcing: Forcing,
): readonly BranchOverride[] {
  if ((endedBy === 'participant' && !guarded) || !isListed) return []
  const orders = (['commit', 'abort'] as const).flatMap((action): BranchOverride[] => {
    const standing = isStray ? 'asDecided' : forcing[action]
    if (standing === 'tooEarly' || (action === 'commit' && (isPromised === false || isStray))) return []
    const { mean, flag, consequence } = STANDINGS[standing]
    const command = `concordat settle ${txid} --branch ${branch} --${action}${flag}`
    return [{ action, mean, words: confirmationPhrase(action, resource, standing), consequence, command }]
  })
  return orders.sort((a, b) => Number(b.mean === 'asDecided') - Number(a.mean === 'asDecided'))
}

const STANDINGS = {
  asDecided: { mean: 'asDecided', flag: '', consequence: 'Safe: this follows the decision.' },
  against: {
    mean: 'againstDecision',
    flag: ' --against-decision',
    consequence: 'The transaction will be half done, for good. You must compensate for it, for example with a refund.',
  },
  noDecision: {
    mean: 'withoutDecision',
    flag: ' --without-decision',
    consequence: 'The decision may be lost. Do this only if you know it from elsewhere.',
  },
} as const

const NO_LEADER: ByHand = {
  isSafe: false,
  text: 'Not possible now: no leader can tell what is decided. Do not end it in the database itself.',
  command: undefined,
}

function nextOf({ decision, guarded, orphan, endedBy, resource }: InDoubtBranch): string {
  if (orphan)
    return 'Nothing, until its own log returns or an operator ends it: it is an orphan, begun against another log.'
  if (guarded)
    return 'Nothing, until an operator ends it: it is guarded, because its decision may be in a lost part of the log.'
  const who = endedBy === 'participant' ? resource : 'The coordinators'
  const verb = endedBy === 'participant' ? ['commits', 'rolls'] : ['commit', 'roll']
  switch (decision.kind) {
    case 'committed':
      return `${who} ${verb[0]} it as soon as possible.`
    case 'aborted':
    case 'forgotten':
      return `${who} ${verb[1]} it back as soon as possible.`
    case 'preparing':
      return 'The coordinators gather votes, and decide at its deadline at the latest.'
    case 'unknown':
      return 'If its application does not commit soon, the coordinators abort the transaction and roll it back.'
  }
}

function byHandOf(held: InDoubtBranch, all: readonly InDoubtBranch[]): ByHand {
  const { txid, branch, decision, guarded, orphan, endedBy, isListed, resource } = held
  const command = (action: string) => `concordat settle ${txid} --branch ${branch} --${action}`
  const no = (text: string, observe?: string): ByHand => ({ isSafe: false, text, command: observe })
  if (orphan)
    return no(
      `Not safe: this log does not know its decision. ${describeSiblingsOf(held, all)}`,
      `concordat settle ${txid}`,
    )
  if (guarded) return no('Not safe: its decision may be lost. First find out what is missing.', 'concordat guard')
  if (endedBy === 'participant')
    return no(`Not possible: only ${resource} can end it. Check that it runs and reaches the coordinators.`)
  if (!isListed) return no(`Not possible while ${resource} can’t be read.`)
  switch (decision.kind) {
    case 'committed':
      return { isSafe: true, text: 'Safe: commit it, as decided.', command: command('commit') }
    case 'aborted':
    case 'forgotten':
      return { isSafe: true, text: 'Safe: roll it back, as decided.', command: command('abort') }
    case 'preparing':
      return no('Not possible yet: votes are missing.')
    case 'unknown':
      return {
        isSafe: true,
        text: 'Safe: roll it back. The whole transaction is aborted first, also if its application still runs.',
        command: command('abort'),
      }
  }
}
