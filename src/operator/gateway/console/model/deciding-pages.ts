// The pages about transactions when a database decides. They show what its tables contain, and say what they do not.
import { listSome, type Txid, txidTimeMs } from '../../../../base/index.ts'
import { placesIn } from '../../../../client/index.ts'
import { type DeploymentAnswer, type DeploymentBranch, PERIOD_MS } from '../../../direct-databases/index.ts'
import type { FoundRow, FoundRows, StoredTransaction } from '../sources/deciding-observer.ts'
import { type BranchCard, branchCard, sortedCards } from './branch-card.ts'
import { branchFindings } from './branch-findings.ts'
import { chartsOf, type Sample } from './charts.ts'
import { type Finding, SHOW_BRANCHES } from './finding.ts'
import { formatCount, formatList, pluralize } from './format.ts'
import type { InDoubtView, TransactionSummary, TransactionsView, TransactionView } from './pages.ts'
import { countInDoubt, type ResourceRow, resourceRows } from './rows.ts'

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
    limits: `Each commit over several databases has a row in ${name}. Neither latencies nor ordinary rollbacks are recorded; use tracing for those. Branches in doubt are charted only while a page is open.`,
  }
  if (survey instanceof Error) return { ...shared, findings: [unreadTables(name, survey.message)] }
  return {
    ...shared,
    findings: [...decidingFindings(survey), ...branchFindings(survey, survey.atMs)],
    places: placeRows(survey),
    inDoubt: countInDoubt(survey),
  }
}

/** A large server has one row, with the branches of all its databases. */
function placeRows({ resources, branches, atMs }: Survey): readonly ResourceRow[] {
  const large = new Set(resources.flatMap(({ server, databases }) => (databases === undefined ? [] : server)))
  const placed = branches.map((each) => (large.has(each.server) ? { ...each, resource: each.server } : each))
  return resourceRows({ resources, branches: placed }, atMs).map((row, at) => {
    const { databases } = resources[at]!
    const size = databases?.tenants === false ? formatCount(databases.named) : 'all'
    return databases === undefined ? row : { ...row, name: `${row.name} (${size} databases)` }
  })
}

/** @param name of the deciding database; empty if none was found, which the error then explains */
function explain(name: string, { message }: Pick<Error, 'message'>): string {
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

function decidingFindings(survey: Survey): readonly Finding[] {
  const { branches, tablesError, unreadDeciders } = survey
  const findings = tablesError === undefined ? [] : [unreadTables(listSome(unreadDeciders), tablesError)]
  const judged = branches.filter(({ verdict }) => verdict !== 'unavailable' && verdict !== 'deciderNotGiven')
  const { length } = judged.filter(({ guarded, mayRunMs }) => guarded && mayRunMs === 0)
  if (length > 0)
    findings.push({
      level: 'bad',
      text: `Only an operator can end ${pluralize(length, 'branch')}.`,
      link: SHOW_BRANCHES,
      manual: MANUAL,
    })
  return [...findings, ...omissionsOf(survey)]
}

/** What applications use, and the console was started without. */
function omissionsOf({ branches, notGiven, omitsTenants }: Survey): readonly Finding[] {
  const unjudged = branches.filter(({ verdict }) => verdict === 'deciderNotGiven')
  const omissions = [
    notGiven.length > 0 && {
      text: `The console does not see ${listSome(notGiven)}.`,
      advice: `Applications also use ${listSome(notGiven)}, which may have more branches in doubt. Start the console with NAME=URL for each.`,
    },
    omitsTenants && {
      text: 'The console does not see the tenants.',
      advice:
        'Applications also use tenants, which may have more branches in doubt. Start the console with --decide-in and --tenants.',
    },
    unjudged.length > 0 && {
      text: `The console does not see the decisions of ${pluralize(unjudged.length, 'branch')}.`,
      advice: 'Some branches name another deciding database. Start the console with --decide-in NAME=URL for each one.',
    },
  ]
  return omissions.flatMap((each) => (each === false ? [] : { level: 'warn', ...each }))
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
  const { branches, branchCount, tablesError, unreadDeciders, atMs } = survey
  const unseen = unseenIn(survey)
  // If a database is down, its own notice has the cause.
  const tablesCaveat = `The decision tables in ${listSome(unreadDeciders)} can’t be read${unseen.length > 0 ? '.' : `: ${tablesError}`}`
  return {
    ...nothing,
    error: undefined,
    caveat:
      tablesError !== undefined
        ? tablesCaveat
        : omissionsOf(survey)
            .map(({ advice }) => advice)
            .join(' ') || undefined,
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
  stray: ['stray', `It will be rolled back, because its transaction has committed without it. ${SOON}`],
  aborted: ['aborted', `It will be rolled back. ${SOON}`],
  forgotten: ['lost', 'Nothing, until an operator ends it. Its commit row may have been deleted as old.'],
  undecided: ['noRow', `Unless its application is still committing it, it will be rolled back. ${SOON}`],
  foreign: [
    'foreign',
    'Nothing. It may belong to another application, or a database was restored, or the decision tables were recreated.',
  ],
  otherHistory: [
    'lost',
    'Nothing, until an operator ends it. The deciding database has failed over or was restored since it began.',
  ],
  deciderNotGiven: ['unsure', 'Not known, because the console was started without the database that decides it.'],
  unavailable: ['unsure', 'Nothing, until the decision tables can be read.'],
}

function cardOf(
  branch: DeploymentBranch,
  { resources }: DeploymentAnswer,
  atMs: number,
  showsSessions: boolean,
): BranchCard {
  const { verdict, guarded, txid, committedSiblings = [] } = branch
  const isContradicted = guarded && verdict !== 'unavailable' && committedSiblings.length > 0
  const contradiction = 'Nothing. Another of its branches has committed, although it has no commit row.'
  const [decision, next] = isContradicted ? (['lost', contradiction] as const) : VERDICTS[verdict]
  const refusal = resources.find(({ name }) => name === branch.resource || name === branch.server)?.resolverError
  const flags = `--decide-in NAME=URL --resources NAME=URL${branch.tenant === undefined ? '' : ' --tenants'}`
  const decidedBy = branch.decider === undefined ? '' : `Its deciding database is ${branch.decider}. `
  const text = guarded
    ? 'Not safe: the tables can’t be relied on for it. This command shows the evidence, and changes nothing by itself.'
    : 'Safe: this command ends it as the tables say.'
  return {
    ...branchCard(branch, undefined, { atMs, isCurrent: true, showsSessions }),
    decision,
    next: refusal === undefined ? next : next.replace(` ${SOON}`, ''),
    obstacle: refusal === undefined ? undefined : { reason: refusal, remedy: undefined },
    byHand: { isSafe: !guarded, text: `${decidedBy}${text}`, command: `concordat settle ${txid} ${flags}` },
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
  found: FoundRows | Error | undefined,
): TransactionsView {
  const { rows: stored, unread = [] } = (found instanceof Error ? undefined : found) ?? {}
  const rows = stored?.map(({ txid, isCommitted, ...row }) => ({
    txid,
    outcome: isCommitted ? ('committed' as const) : ('aborted' as const),
    atMs: txidTimeMs(txid),
    participants: isCommitted ? databasesOf(row) : [],
    decidedMs: undefined,
    totalMs: undefined,
    cause: isCommitted ? undefined : { reason: 'presumed' as const },
  }))
  const error =
    found instanceof Error
      ? explain(name, found)
      : unread[0] && explain(listSome(unread.map((each) => each.name)), { message: unread[0].error })
  return { kind: 'transactions', show, filter: undefined, rows, causes: [], limits: CONTENTS[show], error }
}

function databasesOf({ decider, others }: Pick<FoundRow, 'decider' | 'others'>): readonly string[] {
  return [decider, ...new Set(placesIn(others).map(({ resource, tenant }) => tenant ?? resource))]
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
  const { verdict, commitRow, prepared } = found
  const held = prepared.branches.map((branch) => cardOf(branch, prepared, nowMs, showsSessions))
  const databases = commitRow === undefined ? [] : databasesOf(commitRow)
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
