import { randomBytes } from 'node:crypto'
import { type IssuerId, listSome, makeTxid, toError, txidTimeMs } from '../../base/index.ts'
import { placesIn } from '../../client/index.ts'
import { HIDDEN_TIMELINE } from '../../databases/sql/index.ts'
import {
  type Database,
  type Decider,
  type Deployment,
  type DeploymentBranch,
  findLostCommits,
  type Usages,
} from '../direct-databases/index.ts'
import { type Finding, Findings } from './finding.ts'
import { checkWitnesses } from './witness-checks.ts'

const BRANCHES_READ_MAX = 1_000
/** Rows that can't be deleted become the oldest ones. */
const OLDEST_ROWS = 10_000
const LONG_MS = 60_000

const OPERATING = 'Follow "Operating" in docs/guides/deciding-database.md.'

/** Checks the decision tables, the prepared branches and the witness rows. */
export async function checkDecisions(
  deployment: Deployment,
  databases: readonly Database[],
  usages: Usages,
): Promise<readonly Finding[]> {
  const { all } = deployment.deciders
  const shared = new Findings('decisions')
  const own = new Map(all.map((each) => [each, all.length === 1 ? shared : new Findings(`decisions in ${each.name}`)]))
  const checks = all.map((each) => attempt(own.get(each)!, checkTables(own.get(each)!, each, deployment, usages)))
  const passed = await Promise.all(checks)
  const usable = all.filter((_, at) => passed[at])
  const checkRest = async (): Promise<void> => {
    await checkNames(shared, deployment, usable, usages)
    await checkBranches(shared, deployment, usable)
    for (const [decider, comparisons] of await findLostCommits(deployment, usable, usages, databases))
      checkWitnesses(own.get(decider)!, comparisons, deployment.isLarge)
  }
  if (usable.length > 0) await attempt(shared, checkRest())
  return [...new Set([...own.values(), shared])].flatMap(({ found }) => found)
}

/** @returns whether the checks could use the tables */
async function attempt(findings: Findings, checks: Promise<void>): Promise<boolean> {
  try {
    await checks
    return true
  } catch (thrown) {
    const advice = 'Use the primary, and the user of the application. Then run doctor again, for the remaining checks.'
    findings.error('tablesUnusable', toError(thrown).message, advice)
    return false
  }
}

async function checkTables(
  findings: Findings,
  decider: Decider,
  deployment: Deployment,
  usages: Usages,
): Promise<void> {
  const usage = usages.get(decider)!
  if (usage instanceof Error) throw usage
  const { history } = await decider.store.transact((tables) => tables.state())
  await tryWrites(decider)
  if (usage.isMisnamed)
    findings.warning(
      'deciderMisnamed',
      `Applications with a list of deciding databases last used these tables under another name than "${decider.name}". So their transactions were not checked.`,
      'Give it with the application’s name: --decide-in NAME=URL. A new copy of another shard has this finding until it is used.',
    )
  findings.ok('tables', 'The decision tables exist, and this user may read and write them.')
  if (history.timeline === HIDDEN_TIMELINE && !deployment.options.synchronousFailover)
    findings.warning(
      'timelineHidden',
      'The deciding database does not reveal its timeline to this user, so applications need synchronousFailover, and a failover that loses decisions goes unnoticed.',
      'GRANT EXECUTE on pg_control_system, pg_walfile_name and pg_current_wal_insert_lsn to the application’s user. If failover is synchronous, set synchronousFailover instead.',
    )
}

/** Runs each kind of write that an application needs, in a transaction that is rolled back. */
async function tryWrites({ store }: Decider): Promise<void> {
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

async function checkNames(
  findings: Findings,
  deployment: Deployment,
  deciders: readonly Decider[],
  usages: Usages,
): Promise<void> {
  const pages = await Promise.all(
    deciders.map(({ store }) => store.transact((tables) => tables.commitRows(undefined, Date.now(), OLDEST_ROWS))),
  )
  const rows = pages
    .flat()
    .map(({ txid, others }) => ({ txid, names: placesIn(others).map(({ resource }) => resource) }))
  const inRows = new Set(rows.flatMap(({ names }) => names))
  const { notGiven, omitsTenants } = deployment.omissions(usages, [...inRows])
  const quoted = (names: readonly string[]): string =>
    `${listSome(names.map((name) => `"${name}"`))}, which ${names.length === 1 ? 'was' : 'were'} not checked`
  const adviceFor = (names: readonly string[]): string =>
    names.length === 1
      ? `If applications use it, add --resources ${names[0]}=URL.`
      : 'Add each one that applications use as --resources NAME=URL.'
  const unused = notGiven.filter((name) => !inRows.has(name))
  if (unused.length > 0)
    findings.warning('databaseNotGiven', `Applications have used ${quoted(unused)}.`, adviceFor(unused))
  if (omitsTenants)
    findings.warning('databaseNotGiven', 'Applications use tenants, which were not checked.', 'Add --tenants.')
  const named = new Set(notGiven.filter((name) => inRows.has(name)))
  const kept = rows.flatMap(({ txid, names }) => (names.some((name) => named.has(name)) ? txid : [])).sort()
  if (kept[0] === undefined) return
  const count = `${pages.some(({ length }) => length === OLDEST_ROWS) ? 'at least ' : ''}${kept.length}`
  findings.warning(
    'rowsNotCleaned',
    `Commit rows name ${quoted([...named])} (${count}, the oldest from ${timeOf(txidTimeMs(kept[0]))}). Only a process with that name in its resources can end its branches and delete these rows.`,
    `${adviceFor([...named])} Otherwise call resolve() once in a process that has it, or delete the rows if that database or service is gone for good.`,
  )
}

async function checkBranches(findings: Findings, deployment: Deployment, usable: readonly Decider[]): Promise<void> {
  const { branches, resources, tablesError, unreadDeciders } = await deployment.list(BRANCHES_READ_MAX)
  if (usable.some(({ name }) => unreadDeciders.includes(name))) throw new Error(tablesError)
  const unjudged = branches.filter(({ verdict }) => verdict === 'deciderNotGiven')
  const judged = branches.filter(({ verdict }) => verdict !== 'deciderNotGiven' && verdict !== 'unavailable')
  const waiting = judged.filter(({ guarded, mayRunMs }) => guarded && mayRunMs === 0)
  const old = judged.filter(({ guarded, ageMs }) => !guarded && ageMs >= LONG_MS)
  const describe = ({ txid, resource, verdict }: DeploymentBranch): string => `${txid} in ${resource} (${verdict})`
  if (unjudged.length > 0)
    findings.warning(
      'deciderNotGiven',
      `Prepared branches name deciding databases that were not given: ${listSome([...new Set(unjudged.map(({ decider, txid }) => decider ?? `that of ${txid}`))])}.`,
      'Unless they belong to another application, add each as --decide-in NAME=URL.',
    )
  if (waiting.length > 0)
    findings.error(
      'needsOperator',
      `Prepared branches keep their locks, and these tables can’t decide them: ${listSome(waiting.map(describe))}.`,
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
      `Branches have been prepared for more than a minute: ${listSome(old.map(describe))}.`,
      'Check that an application process with these databases runs, or end them: concordat settle TXID.',
    )
  const isComplete = judged.length === branches.length && resources.every(({ error }) => error === undefined)
  if (waiting.length + refusing.length + old.length === 0 && isComplete)
    findings.ok('inDoubt', 'No branch waits for an operator, or has been in doubt for long.')
}

function timeOf(wallMs: number): string {
  return new Date(wallMs).toISOString()
}
