import { explainStranded, type StrandedSagas } from '../../../../workflows/saga/index.ts'
import type { FoundTables } from '../sources/application-databases.ts'
import { StillReading } from '../sources/shared-read.ts'
import { oldestOf } from './aged.ts'
import { unreadFinding } from './branch-findings.ts'
import { type Finding, ranked } from './finding.ts'
import { pluralize } from './format.ts'
import { messagesView, type ShownOutbox } from './messages.ts'
import type { OverviewView, TransactionSummary } from './pages.ts'
import { total } from './sagas.ts'

/** Combines what is known about transactions, sagas and messages. */
export async function overviewView(
  summary: Promise<TransactionSummary>,
  tables: FoundTables,
  nowMs: number,
  showsPayloads: boolean,
): Promise<OverviewView> {
  const [transactions, sagas, stranded, { outboxes, unread }] = await Promise.all([
    summary,
    sagaSummary(tables),
    strandedFindings(tables),
    messagesView(tables, [], { nowMs, showsPayloads }),
  ])
  const findings = ranked([
    ...transactions.findings,
    ...sagas.findings,
    ...stranded,
    ...outboxes.flatMap(outboxFindings),
    ...unread.map(unreadFinding),
  ])
  const pending = outboxes.reduce((sum, { pendingCount }) => sum + pendingCount, 0)
  const isComplete = tables.unread.length === 0
  return {
    kind: 'overview',
    ...transactions,
    ...oldestOf([
      transactions,
      ...tables.journals.map(({ open }) => open),
      ...tables.outboxes.map(({ status }) => status),
    ]),
    findings: findings.length > 0 ? findings : [allIsWell(transactions, tables)],
    sagas: isComplete ? sagas.counts : undefined,
    messages: outboxes.length === 0 || unread.length > 0 ? undefined : { pending, outboxes: outboxes.length },
  }
}

/** Claims only what was checked. */
function allIsWell({ fleet, inDoubt }: TransactionSummary, { journals, outboxes }: FoundTables): Finding {
  const checked = [
    fleet !== undefined && `Node ${fleet.leader} is the leader.`,
    inDoubt !== undefined && 'Nothing is in doubt for long.',
    journals.length > 0 && 'No saga is stuck.',
    outboxes.length > 0 && 'No message is held up.',
  ].filter((each) => each !== false)
  if (checked.length > 0) return { level: 'ok', text: 'All is well.', advice: checked.join(' ') }
  const advice = 'Check the URLs, and that their users may read the tables. The console finds new tables by itself.'
  return { level: 'warn', text: 'No Concordat tables were found.', advice }
}

async function sagaSummary({
  journals,
}: FoundTables): Promise<{ readonly counts: OverviewView['sagas']; readonly findings: readonly Finding[] }> {
  const results = await Promise.all(journals.map(({ open }) => open.get()))
  const unread = results.flatMap((result, at): readonly Finding[] => {
    const { database } = journals[at]!
    if (result instanceof StillReading) return [{ level: 'warn', text: `${database} has not counted its sagas yet.` }]
    return result instanceof Error ? [unreadFinding({ name: database, error: result.message })] : []
  })
  const counts = results.flatMap((result) => (result instanceof Error ? [] : result))
  const stuck = total(counts.filter(({ state }) => state === 'stuck'))
  const finding: Finding = {
    level: 'bad',
    text: `${pluralize(stuck, 'saga')} ${stuck === 1 ? 'is' : 'are'} stuck.`,
    advice: 'A stuck saga does not continue until its cause is fixed.',
    link: { text: stuck === 1 ? 'Show the saga' : 'Show the sagas', path: 'sagas' },
  }
  return {
    counts: journals.length === 0 || unread.length > 0 ? undefined : { open: total(counts), stuck },
    findings: stuck === 0 ? unread : [finding, ...unread],
  }
}

async function strandedFindings({ journals }: FoundTables): Promise<readonly Finding[]> {
  const finding = (stranded: StrandedSagas): Finding => {
    const { summary, advice } = explainStranded(stranded)
    const link = { text: 'Show the sagas', path: `sagas?${new URLSearchParams({ name: stranded.name })}` }
    return { level: 'bad', text: summary, advice, sinceMs: stranded.sinceMs, link }
  }
  const results = journals.map(async ({ database, stranded }) => {
    const result = await stranded.get()
    // The counts say so if the journal is slow.
    if (result instanceof StillReading) return []
    return result instanceof Error ? [unreadFinding({ name: database, error: result.message })] : result.map(finding)
  })
  return (await Promise.all(results)).flat()
}

function outboxFindings({ database, table, state, pendingCount, pending, lastError }: ShownOutbox): readonly Finding[] {
  const what = `${pluralize(pendingCount, 'message')} in ${table} of ${database}`
  const shared = { sinceMs: pending[0]?.sentAtMs, link: { text: 'Show the outbox', path: 'messages' } }
  if (state === 'noPublisher') {
    const advice = 'If a publisher is running, its log says why it can’t use the tables.'
    return [{ level: 'bad', text: `No process publishes the ${what}.`, advice, ...shared }]
  }
  if (state === 'failing')
    return [
      { level: 'warn', text: `Publishing fails, with ${what}.`, advice: `Cause: ${lastError?.message}`, ...shared },
    ]
  return state === 'behind' ? [{ level: 'warn', text: `The publisher is behind, with ${what}.`, ...shared }] : []
}
