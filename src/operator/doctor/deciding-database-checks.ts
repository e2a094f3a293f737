import { toError } from '../../base/index.ts'
import type { Observation } from '../../databases/sql/index.ts'
import type { AllDatabases, Database, Deployment, Usages } from '../direct-databases/index.ts'
import { condense } from './condense.ts'
import { type Finding, Findings } from './finding.ts'
import { checkWorkflows } from './workflow-checks.ts'

/** In this mode a victim's own process stops its statement. */
const IRRELEVANT = /^victimsLinger/
const OF_PREPARE = /^(preparedTransactions|slots)/
const IF_UNREACHABLE = 'Check its URL, the user’s privileges, and that this machine can reach it.'

/** Checks the databases of an application with deciding ones, a few of each server at a time: the checks for a fleet, where they apply. */
export async function checkDatabases(
  deployment: Deployment,
  { databases, failures }: AllDatabases,
  usages: Usages,
): Promise<readonly Finding[]> {
  const isList = [...usages.values()].some((usage) => usages.size > 1 || (!(usage instanceof Error) && usage.isInList))
  const advance = deployment.progress('Checking', databases.length)
  const check = async (database: Database) => ({
    database,
    findings: await checkDatabase(database, deployment, isList).finally(advance),
  })
  const unlisted = [...failures].flatMap(([{ address }, { message }]) => {
    const findings = new Findings(`server ${address}`)
    findings.error('unreachable', `Its tenants could not be listed: ${message}`, IF_UNREACHABLE)
    return findings.found
  })
  return [...condense(await Promise.all(databases.map(check))), ...unlisted]
}

/** @param isList whether a deciding database also has branches of transactions that another one decides */
async function checkDatabase(
  database: Database,
  { options }: Deployment,
  isList: boolean,
): Promise<readonly Finding[]> {
  const { name, isDeciding, server } = database
  const findings = new Findings(`${isDeciding ? 'deciding database' : 'database'} ${name}`)
  const prepares = isList || !isDeciding
  const add = (observation: Observation): void => {
    const { level, what, message, advice } = observation
    if (IRRELEVANT.test(what)) return
    if (what === 'refused') findings.add(level, what, message, IF_UNREACHABLE)
    else if (what.startsWith('witness')) addForWitness(findings, observation, prepares)
    else if (!isDeciding || (prepares && OF_PREPARE.test(what))) findings.add(level, what, message, advice)
    else addForDeciding(findings, observation, options.synchronousFailover)
  }
  try {
    return await server.use(database, async ({ inspection }) => {
      const observations = await inspection!.examine()
      // So that the other databases of a server that hangs are not tried.
      if (observations[0]?.what === 'unreachable') throw new Error(observations[0].message)
      for (const observation of observations) add(observation)
      return [
        ...findings.found,
        ...(await checkWorkflows([database], { timeoutMs: options.waitMs, isApplicationUser: true })),
      ]
    })
  } catch (thrown) {
    findings.error('unreachable', toError(thrown).message, IF_UNREACHABLE)
    return findings.found
  }
}

function addForDeciding(findings: Findings, observation: Observation, synchronousFailover: boolean): void {
  const { level, what, message, advice } = observation
  if (OF_PREPARE.test(what)) {
    findings.ok('needsNoPrepare', 'It needs PREPARE only for transactions that lock rows there without writing.')
  } else if (what === 'asynchronousReplicas') {
    const loss =
      'It replicates asynchronously, so a failover loses the latest decisions together with its share of those transactions'
    if (synchronousFailover)
      findings.add('error', what, `${loss}. With synchronousFailover that goes unnoticed.`, advice)
    else findings.add(level, what, `${loss}, and branches in doubt then wait for an operator.`, advice)
  } else if (what === 'synchronousReplicas' && !synchronousFailover) {
    findings.warning(
      'synchronousFailoverOff',
      `${message} But without synchronousFailover, the branches of a replica that dies at a failover wait for an operator.`,
      'If only a synchronous standby is ever promoted, set synchronousFailover: true, and pass --synchronous-failover to this command.',
    )
  } else if (what === 'fsyncOff' || what === 'flushOff') {
    findings.add(level, what, `${message} It also loses decisions, and recovery can’t notice that.`, advice)
  } else {
    findings.add(level, what, message, advice)
  }
}

/** In this mode the applications both write and delete witness rows. The command can't know whether they have turned them off. */
function addForWitness(findings: Findings, { what, message, advice }: Observation, prepares: boolean): void {
  if (!prepares || what === 'witness') return
  const privileges =
    'If the applications use witness rows and this user, it needs SELECT, INSERT and DELETE on their table, and UPDATE in MySQL.'
  if (what === 'witnessNotWritable') findings.warning(what, message, advice!)
  else findings.warning(what === 'witnessOff' ? what : 'witnessUnusable', message, `${privileges} ${advice}`)
}
