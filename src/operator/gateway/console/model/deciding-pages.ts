// The pages about transactions when a database decides. They show what its tables contain, and say what they do not.
import { type Txid, txidTimeMs } from '../../../../base/index.ts'
import type { DecisionRow } from '../../../../databases/sql/index.ts'
import { type DeploymentAnswer, type DeploymentBranch, PERIOD_MS } from '../../../direct-databases/index.ts'
import type { StoredTransaction } from '../sources/deciding-observer.ts'
import { type BranchCard, branchCard, sortedCards } from './branch-card.ts'
import { branchFindings } from './branch-findings.ts'
import { chartsOf, type Sample } from './charts.ts'
import { type Finding, SHOW_BRANCHES } from './finding.ts'
import { formatList, pluralize } from './format.ts'
import type { InDoubtView, TransactionSummary, TransactionsView, TransactionView } from './pages.ts'
import { countInDoubt, resourceRows } from './rows.ts'

type Survey = DeploymentAnswer & { readonly atMs: number }

export const NO_DECISION_TABLE =
  'No decision table was found in these databases, or this user has no privileges on it. To see transactions, add the URL of the deciding database, or use --coordinators for a fleet.'

export const NO_TRANSACTIONS: TransactionSummary = {
  findings: [],
  approvals: [],
  places: [],
  rates: undefined,
  inDoubt: undefined,
  fleet: undefined,
  charts: undefined,
  limits: NO_DECISION_TABLE,
}

const MANUAL = { text: 'Operating a deciding database', path: 'guides/deciding-database.md#operating' }

export function decidingSummary(
  name: string,
  survey: Survey | Error,
  commits: readonly Sample[] | Error,
  oldest: readonly Sample[],
  { range, nowMs }: { readonly range: string | null; readonly nowMs: number },
): TransactionSummary {
  const counted = commits instanceof Error ? [] : commits
  const lastMinute = counted.slice(-15).map(([, perSecond]) => perSecond ?? 0)
  const perSecond = lastMinute.reduce((a, b) => a + b, 0) / lastMinute.length
  const shared = {
    ...NO_TRANSACTIONS,
    rates:
      counted.length === 0
        ? undefined
        : { perSecond: Math.round(perSecond * 10) / 10, abortedShare: 0, p99Ms: undefined },
    charts: chartsOf([...counted, ...oldest], { range, nowMs: nowMs - PERIOD_MS, sampleMs: PERIOD_MS }),
    limits: `${name} has a row for each commit over several databases. It records neither latencies nor ordinary rollbacks; use tracing for those. Branches in doubt are charted only while a page is open.`,
  }
  if (survey instanceof Error) return { ...shared, findings: [unreadTables(name, survey.message)] }
  return {
    ...shared,
    findings: [...decidingFindings(name, survey), ...branchFindings(survey, survey.atMs)],
    places: resourceRows(survey, survey.atMs),
    inDoubt: countInDoubt(survey),
  }
}

/** @param name of the deciding database; empty if none was found, which the error then explains */
function explain(name: string, { message }: Error): string {
  return name === '' ? message : `The decision tables in ${name} can’t be read. Cause: ${message}`
}

function unreadTables(name: string, error: string): Finding {
  return {
    level: 'bad',
    text: `The decision tables in ${name} can’t be read.`,
    advice: `Cause: ${error}`,
    quotes: name,
  }
}

function decidingFindings(name: string, { branches, tablesError, notGiven }: Survey): readonly Finding[] {
  if (tablesError !== undefined) return [unreadTables(name, tablesError)]
  const findings: Finding[] = []
  const { length } = branches.filter(({ guarded, mayRunMs }) => guarded && mayRunMs === 0)
  if (length > 0)
    findings.push({
      level: 'bad',
      text: `Only an operator can end ${pluralize(length, 'branch')}.`,
      link: SHOW_BRANCHES,
      manual: MANUAL,
    })
  if (notGiven.length > 0)
    findings.push({
      level: 'warn',
      text: `The console does not see ${formatList(notGiven)}.`,
      advice: notGivenAdvice(notGiven),
    })
  return findings
}

function notGivenAdvice(names: readonly string[]): string {
  return `Applications also use ${formatList(names)}, which may have more branches in doubt. Start the console with ${names.map((name) => `${name}=URL`).join(' ')} too.`
}

export function decidingInDoubt(survey: Survey | Error, showsSessions: boolean): InDoubtView {
  const nothing = {
    kind: 'in-doubt',
    caveat: undefined,
    old: [],
    young: [],
    more: 0,
    unseen: [],
    attention: [],
  } as const
  if (survey instanceof Error) return { ...nothing, error: survey.message }
  const { branches, branchCount, notGiven, tablesError, atMs } = survey
  const unseen = unseenIn(survey)
  // If a database is down, its own notice has the cause.
  const tablesCaveat = `The decision tables can’t be read${unseen.length > 0 ? '.' : `: ${tablesError}`}`
  return {
    ...nothing,
    error: undefined,
    caveat: tablesError !== undefined ? tablesCaveat : notGiven.length > 0 ? notGivenAdvice(notGiven) : undefined,
    ...sortedCards(branches, (branch) => cardOf(branch, survey, atMs, showsSessions)),
    more: branchCount - branches.length,
    unseen,
  }
}

function unseenIn({ resources }: DeploymentAnswer): InDoubtView['unseen'] {
  return resources.flatMap(({ name, error }) => (error === undefined ? [] : [{ name, error }]))
}

const SOON = 'Any running process of the application does that within seconds.'

/** How each verdict is labelled, and what happens to a prepared branch. */
const VERDICTS: Readonly<Record<DeploymentBranch['verdict'], readonly [BranchCard['decision'], string]>> = {
  committed: ['committed', `It will be committed. ${SOON}`],
  aborted: ['aborted', `It will be rolled back. ${SOON}`],
  forgotten: ['forgotten', `It is old and has no commit row, so it will be rolled back. ${SOON}`],
  undecided: ['noRow', `Unless its application is still committing it, it will be rolled back. ${SOON}`],
  foreign: [
    'foreign',
    'Nothing. It may belong to another application, or the decision tables were restored or recreated.',
  ],
  otherHistory: [
    'lost',
    'Nothing, until an operator ends it. The deciding database has failed over or was restored since it began.',
  ],
  unavailable: ['unsure', 'Nothing, until the decision tables can be read.'],
}

function cardOf(
  branch: DeploymentBranch,
  { resources }: DeploymentAnswer,
  atMs: number,
  showsSessions: boolean,
): BranchCard {
  const { verdict, guarded, txid, committedSiblings = [] } = branch
  const isContradicted = verdict !== 'committed' && verdict !== 'unavailable' && committedSiblings.length > 0
  const contradiction = 'Nothing. Another of its branches has committed, although it has no commit row.'
  const [decision, next] = isContradicted ? (['lost', contradiction] as const) : VERDICTS[verdict]
  const refusal = resources.find(({ name }) => name === branch.resource)?.resolverError
  const text = guarded
    ? 'Not safe: the tables can’t be relied on for it. This command shows the evidence, and changes nothing by itself.'
    : 'Safe: this command ends it as the tables say.'
  return {
    ...branchCard(branch, undefined, { atMs, isCurrent: true, showsSessions }),
    decision,
    next: refusal === undefined ? next : next.replace(` ${SOON}`, ''),
    obstacle: refusal === undefined ? undefined : { reason: refusal, remedy: undefined },
    byHand: { isSafe: !guarded, text, command: `concordat settle ${txid} --decide-in URL --resources NAME=URL` },
  }
}

const CONTENTS = {
  recent: 'The latest rows of the decision table. A transaction that writes to only one database has none.',
  slow: 'A deciding database does not record how long a transaction took. Use tracing to find slow ones, or a fleet, which lists them here.',
  aborted:
    'Transactions that recovery or an operator aborted because their application did not finish them. An ordinary rollback leaves no row, so it is not listed.',
} as const

export function decidingTransactions(
  name: string,
  show: TransactionsView['show'],
  found: readonly DecisionRow[] | Error | undefined,
): TransactionsView {
  const rows = (found instanceof Error ? undefined : found)?.map(({ txid, isCommitted, others }) => ({
    txid,
    outcome: isCommitted ? ('committed' as const) : ('aborted' as const),
    atMs: txidTimeMs(txid),
    participants: isCommitted ? [name, ...others] : [],
    decidedMs: undefined,
    totalMs: undefined,
    cause: isCommitted ? undefined : { reason: 'presumed' as const },
  }))
  const error = found instanceof Error ? explain(name, found) : undefined
  return { kind: 'transactions', show, filter: undefined, rows, causes: [], limits: CONTENTS[show], error }
}

export function decidingTransaction(
  name: string,
  txid: Txid,
  found: StoredTransaction | Error,
  { nowMs, showsSessions }: { readonly nowMs: number; readonly showsSessions: boolean },
): TransactionView {
  const base = {
    kind: 'transaction',
    txid,
    begunMs: txidTimeMs(txid),
    settlements: [],
    attention: [],
    cause: undefined,
  } as const
  if (found instanceof Error)
    return {
      ...base,
      decision: 'unsure',
      held: [],
      branches: [],
      unseen: [],
      sequence: undefined,
      error: explain(name, found),
    }
  const { verdict, row, prepared } = found
  const held = prepared.branches.map((branch) => cardOf(branch, prepared, nowMs, showsSessions))
  const databases = row?.isCommitted === true ? [name, ...row.others] : []
  return {
    ...base,
    decision: held.find(({ decision }) => decision === 'lost')?.decision ?? VERDICTS[verdict][0],
    cause:
      verdict === 'undecided'
        ? 'It is running, was rolled back, or wrote to only one database.'
        : databases.length > 0
          ? `It wrote to ${formatList(databases)}.`
          : undefined,
    held,
    branches: [],
    unseen: unseenIn(prepared),
    sequence: 'A deciding database records the outcome, but not when each phase happened. Tracing shows that.',
    error: undefined,
  }
}
