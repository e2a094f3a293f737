import type { AnyResource, Observation } from '../../databases/sql/index.ts'
import type { Deployment } from '../direct-databases/index.ts'
import { type Finding, Findings } from './finding.ts'

/** In this mode a victim's own process stops its statement. */
const IRRELEVANT = /^victimsLinger/
const OF_PREPARE = /^(preparedTransactions|slots)/

/** Checks the servers of an application with a deciding database: the checks for a fleet, where they apply. */
export async function checkDatabases(deployment: Deployment): Promise<readonly Finding[]> {
  const { deciding, others } = deployment
  return (await Promise.all([deciding, ...others].map((database) => checkDatabase(database, deployment)))).flat()
}

async function checkDatabase(
  database: AnyResource<unknown>,
  { deciding, options }: Deployment,
): Promise<readonly Finding[]> {
  const isDeciding = database === deciding
  const findings = new Findings(`${isDeciding ? 'deciding database' : 'database'} ${database.name}`)
  for (const observation of await database.inspection!.examine()) {
    const { level, what, message, advice } = observation
    if (IRRELEVANT.test(what)) continue
    if (what === 'refused' || what === 'unreachable')
      findings.add(level, what, message, 'Check its URL, the user’s privileges, and that this machine can reach it.')
    else if (what.startsWith('witness')) addForWitness(findings, observation, isDeciding)
    else if (isDeciding) addForDeciding(findings, observation, options.synchronousFailover)
    else findings.add(level, what, message, advice)
  }
  return findings.found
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

/** In this mode the applications both write and delete witness rows. The command can't know whether they have turned them on. */
function addForWitness(
  findings: Findings,
  { what, message, advice, isOptional }: Observation,
  isDeciding: boolean,
): void {
  if (isDeciding || what === 'witness' || isOptional) return
  const privileges =
    'If the applications use witness rows and this user, it needs SELECT, INSERT and DELETE on their table, and UPDATE in MySQL.'
  if (what === 'witnessNotWritable') findings.warning(what, message, advice!)
  else findings.warning(what === 'witnessOff' ? what : 'witnessUnusable', message, `${privileges} ${advice}`)
}
