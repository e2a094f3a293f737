import { systemClock, toError, waitAtMost, withCauses } from '../../base/index.ts'
import { HiddenRowsError } from '../../databases/postgres/index.ts'
import { askThrough } from '../../databases/sql/index.ts'
import { outboxState, StoredOutbox } from '../../workflows/messages/index.ts'
import { explainStranded, StoredSagas } from '../../workflows/saga/index.ts'
import {
  findApplicationTables,
  openDatabaseUrl,
  RowVisibility,
  type UrlDatabase,
  withTimeLimit,
} from '../../workflows/sql-tables/index.ts'
import { type Finding, Findings } from './finding.ts'
import { missingPrivileges, tablesOf, type WorkflowKind } from './table-access.ts'

export interface WorkflowCheckOptions {
  /** The limit of each statement. */
  readonly timeoutMs: number
  /** Whether the URLs are meant to have the application's privileges. A coordinator's user needs none on these tables. */
  readonly isApplicationUser: boolean
}

interface NamedDatabase {
  readonly name: string
  readonly url: string
  /** Replaces the database in the URL. */
  readonly tenant?: string
}

const SUBJECTS = { saga: 'sagas', outbox: 'outbox', inbox: 'inbox' } as const

/** Checks the saga journals, outboxes and inboxes that these databases hold. */
export async function checkWorkflows(
  databases: readonly NamedDatabase[],
  options: WorkflowCheckOptions,
): Promise<readonly Finding[]> {
  return (await Promise.all(databases.map((database) => checkDatabase(database, options)))).flat()
}

/** Other checks report a missing driver, and a database that does not answer. */
async function checkDatabase(
  { name, url, tenant }: NamedDatabase,
  options: WorkflowCheckOptions,
): Promise<readonly Finding[]> {
  const opened = await openDatabaseUrl(url, 1, tenant).catch(() => undefined)
  if (opened === undefined) return []
  const database = withTimeLimit(opened, options.timeoutMs)
  const found: Finding[] = []
  for (const [kind, table] of await findApplicationTables(database, true).catch(() => [])) {
    if (kind === 'decision') continue
    const findings = new Findings(`${SUBJECTS[kind]} ${table} in ${name}`)
    await checkGroup(findings, database, kind, table, options).catch((error) => addFailure(findings, error, options))
    found.push(...findings.found)
  }
  await waitAtMost(systemClock, options.timeoutMs, opened.close())
  return found
}

async function checkGroup(
  findings: Findings,
  database: UrlDatabase,
  kind: WorkflowKind,
  table: string,
  { isApplicationUser }: WorkflowCheckOptions,
): Promise<void> {
  const missing = await missingPrivileges(database, kind, table)
  const mayRead = missing.every(({ privileges }) => !privileges.includes('SELECT'))
  if (isApplicationUser && missing.length > 0) {
    findings.warning(
      'workflowPrivileges',
      `This user lacks ${missing.map((each) => `${each.privileges.join(', ')} on ${each.table}`).join('; ')}. An application that connects as this user can't use the ${SUBJECTS[kind]}.`,
      'If this is the application’s user, grant it SELECT, INSERT, UPDATE and DELETE on these tables.',
    )
  } else if (!mayRead) findings.ok('workflowsNotChecked', 'It was not checked, because this user may not read it.')
  if (!mayRead) return
  const plan = { what: SUBJECTS[kind], tables: tablesOf(database, kind, table), error: errorWithCause }
  await new RowVisibility(database.kind, plan).assert(askThrough(database.send))
  if (kind === 'saga') await checkSagas(findings, new StoredSagas(database, table))
  if (kind === 'outbox') await checkOutbox(findings, new StoredOutbox(database, table))
  if (findings.found.length === 0) findings.ok('workflowsFine', 'Nothing needs an operator.')
}

async function checkSagas(findings: Findings, sagas: StoredSagas): Promise<void> {
  for (const stranded of await sagas.stranded()) {
    const { summary, advice } = explainStranded(stranded)
    findings.error('sagasStranded', summary, advice)
  }
  const stuck = (await sagas.browser.counts(['stuck'])).reduce((sum, { count }) => sum + count, 0)
  if (stuck > 0) {
    const message = `${stuck} ${stuck === 1 ? 'saga is' : 'sagas are'} stuck.`
    findings.warning('sagasStuck', message, 'Run concordat saga list --state stuck.')
  }
}

async function checkOutbox(findings: Findings, outbox: StoredOutbox): Promise<void> {
  const status = await outbox.status()
  const pending = `${status.pendingCount} ${status.pendingCount === 1 ? 'message is' : 'messages are'} pending`
  const state = outboxState(status, systemClock.wallMs())
  if (state === 'noPublisher') {
    findings.error(
      'outboxStopped',
      `${pending}, and no process publishes.`,
      'Start a process that calls start() on this outbox. If one is running, read its log: its user may lack privileges, or row-level security may hide the rows from it.',
    )
  } else if (state === 'failing' || state === 'behind') {
    const cause =
      state === 'failing' ? `publishing fails: ${status.lastError?.message}` : 'the oldest for over a minute'
    findings.warning('outboxBehind', `${pending}, and ${cause}.`, 'Check the broker, and the publisher’s log.')
  }
}

function addFailure(findings: Findings, thrown: unknown, { isApplicationUser }: WorkflowCheckOptions): void {
  if (isApplicationUser && [...withCauses(thrown)].some((error) => error instanceof HiddenRowsError)) {
    findings.error(
      'workflowRowsHidden',
      'Row-level security may hide rows of its tables from this user, so an application with this user refuses to use them.',
      'On each table, disable row-level security, or create a policy for this user with USING (true).',
    )
  } else {
    const advice = 'If a table is missing, run the statements of its schema. If one is locked, repeat the check.'
    findings.warning('workflowsUnreadable', `It can't be checked: ${toError(thrown).message}.`, advice)
  }
}

function errorWithCause(message: string, options?: ErrorOptions): Error {
  return new Error(message, options)
}
