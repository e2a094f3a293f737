import { randomBytes } from 'node:crypto'
import { type IssuerId, makeTxid, toError, txidTimeMs } from '../../base/index.ts'
import { HIDDEN_TIMELINE } from '../../databases/sql/index.ts'
import type { Deployment, DeploymentBranch } from '../direct-databases/index.ts'
import { type Finding, Findings, some } from './finding.ts'
import { checkWitnesses } from './witness-checks.ts'

const BRANCHES_READ_MAX = 1_000
/** Rows that can't be deleted become the oldest ones. */
const OLDEST_ROWS = 10_000
const LONG_MS = 60_000

const OPERATING = 'Follow "Operating" in docs/guides/deciding-database.md.'

/** Checks the decision tables, the prepared branches and the witness rows. */
export async function checkDecisions(deployment: Deployment): Promise<readonly Finding[]> {
  const findings = new Findings('decisions')
  try {
    await checkTables(findings, deployment)
    await checkNames(findings, deployment)
    await checkBranches(findings, deployment)
    await checkWitnesses(findings, deployment)
  } catch (thrown) {
    const advice = 'Use the primary, and the user of the application. Then run doctor again, for the remaining checks.'
    findings.error('tablesUnusable', toError(thrown).message, advice)
  }
  return findings.found
}

async function checkTables(findings: Findings, deployment: Deployment): Promise<void> {
  const { history } = await deployment.store.transact((tables) => tables.state())
  await tryWrites(deployment)
  findings.ok('tables', 'The decision tables exist, and this user may read and write them.')
  if (history.timeline === HIDDEN_TIMELINE && !deployment.options.synchronousFailover)
    findings.warning(
      'timelineHidden',
      'The deciding database does not reveal its timeline to this user, so a failover that loses decisions goes unnoticed.',
      'GRANT EXECUTE on pg_control_system, pg_walfile_name and pg_current_wal_insert_lsn to the application’s user. If failover is synchronous, set synchronousFailover instead.',
    )
}

/** Runs each kind of write that an application needs, in a transaction that is rolled back. */
async function tryWrites({ store }: Deployment): Promise<void> {
  const txid = makeTxid(Date.now(), randomBytes(10))
  let hasWritten = false
  const trying = store.transact(async (tables) => {
    const claim = { issuer: 0 as IssuerId, fromMs: 0, beforeMs: 0, history: (await tables.state()).history, others: [] }
    await tables.lock(txid)
    await tables.deleteCommitRows([txid])
    await tables.putClaim(claim)
    await tables.deleteClaims([claim])
    await tables.raiseWatermark(0)
    hasWritten = true
    throw new Error('roll back')
  })
  await trying.catch((error: unknown) => {
    if (!hasWritten) throw error
  })
}

async function checkNames(findings: Findings, deployment: Deployment): Promise<void> {
  const { given, used } = await deployment.names()
  const rows = await deployment.store.transact((tables) => tables.commitRows(undefined, Date.now(), OLDEST_ROWS))
  const named = new Set([...used, ...rows.flatMap(({ others }) => others)])
  for (const name of [...named].filter((each) => !given.includes(each))) {
    const kept = rows.filter(({ others }) => others.includes(name))
    const advice = `If applications use it, add --resources ${name}=URL.`
    if (kept[0] === undefined) {
      findings.warning(
        'databaseNotGiven',
        `Applications have used a database "${name}", which was not checked.`,
        advice,
      )
      continue
    }
    const count = `${rows.length === OLDEST_ROWS ? 'at least ' : ''}${kept.length}`
    findings.warning(
      'rowsNotCleaned',
      `Commit rows name a database "${name}", which was not checked (${count}, the oldest from ${timeOf(txidTimeMs(kept[0].txid))}). Only a process with that name in its resources can end its branches and delete these rows.`,
      `${advice} Otherwise call resolve() once in a process that has it, or delete the rows if that database is gone for good.`,
    )
  }
}

async function checkBranches(findings: Findings, deployment: Deployment): Promise<void> {
  const { branches, resources, tablesError } = await deployment.list(BRANCHES_READ_MAX)
  if (tablesError !== undefined) throw new Error(tablesError)
  const waiting = branches.filter(({ guarded, mayRunMs }) => guarded && mayRunMs === 0)
  const old = branches.filter(({ guarded, ageMs }) => !guarded && ageMs >= LONG_MS)
  const describe = ({ txid, resource, verdict }: DeploymentBranch): string => `${txid} in ${resource} (${verdict})`
  if (waiting.length > 0)
    findings.error(
      'needsOperator',
      `Prepared branches keep their locks, and these tables can’t decide them: ${some(waiting.map(describe))}.`,
      `See concordat in-doubt. Unless they belong to another application: ${OPERATING}`,
      [...new Set(waiting.map(({ txid }) => txid))],
    )
  const refusing = resources.filter(({ resolverError }) => resolverError !== undefined)
  for (const { name, resolverError } of refusing)
    findings.error(
      'recoveryRefused',
      `Branches keep their locks in ${name}: ${resolverError}.`,
      'Or end them as a user that may: concordat settle TXID.',
    )
  if (old.length > 0)
    findings.warning(
      'longInDoubt',
      `Branches have been prepared for more than a minute: ${some(old.map(describe))}.`,
      'Check that an application process with these databases runs, or end them: concordat settle TXID.',
    )
  if (waiting.length + refusing.length + old.length === 0 && resources.every(({ error }) => error === undefined))
    findings.ok('inDoubt', 'No branch waits for an operator, or has been in doubt for long.')
}

function timeOf(wallMs: number): string {
  return new Date(wallMs).toISOString()
}
