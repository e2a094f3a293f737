import { listSome } from '../../base/index.ts'
import { type Comparison, isDamage } from '../../client/index.ts'
import { type Comparisons, txidsWith } from '../direct-databases/index.ts'
import type { Findings } from './finding.ts'

const REPAIR = 'Compare the data of these transactions in all databases, and repair it.'

/**
 * Names the transactions that a failover or a restore has damaged, and separately those that it may have damaged.
 *
 * @param isLarge whether there are too many databases for a finding about each
 */
export function checkWitnesses(findings: Findings, comparisons: Comparisons, isLarge: boolean): void {
  const failed = [...comparisons].filter(([, { error }]) => error !== undefined)
  for (const same of isLarge && failed.length > 0 ? [failed] : failed.map((each) => [each])) {
    const message = `The witness rows of ${listSome(same.map(([name]) => name))} were not compared: ${same[0]![1].error!.message}`
    findings.warning(
      'witnessUnusable',
      message,
      'Name a database in the URL, and a user that may read every row of concordat_witness.',
    )
  }
  const healthy: Comparison[] = []
  for (const [name, comparison] of comparisons) {
    const { witnessRows, mismatches, error } = comparison
    const isHealthy = error === undefined && txidsWith(comparison, 'unwitnessed').length === mismatches.size
    if (isLarge && isHealthy && (witnessRows > 0 || mismatches.size === 0)) healthy.push(comparison)
    else if (witnessRows > 0) addMismatches(findings, name, comparison)
    else if (error === undefined) addWithoutRows(findings, name, comparison)
  }
  if (healthy.length > 0) addSummary(findings, healthy)
}

function addSummary(findings: Findings, healthy: readonly Comparison[]): void {
  const rows = healthy.reduce((sum, { witnessRows }) => sum + witnessRows, 0)
  const without = healthy.filter(({ witnessRows }) => witnessRows === 0).length
  const unclear = [...new Set(healthy.flatMap(({ mismatches }) => [...mismatches.keys()]))]
  if (rows > 0)
    findings.ok(
      'witnessRows',
      `No lost commit was found in ${rows} witness rows of ${healthy.length - without} databases.`,
    )
  if (without > 0)
    findings.ok('noWitnessRows', `${without} databases have no witness rows, so lost commits can’t be found there.`)
  if (unclear.length > 0)
    findings.add(
      'ok',
      'commitsInconclusive',
      `For these transactions the rows prove nothing: ${listSome(unclear)}.`,
      undefined,
      unclear,
    )
}

function addMismatches(findings: Findings, name: string, comparison: Comparison): void {
  const { mismatches, witnessRows, error } = comparison
  const branches = txidsWith(comparison, 'branchLost')
  if (branches.length > 0) {
    const message = `Transactions committed, and their work in ${name} is missing: ${listSome(branches)}.`
    findings.error('branchesLost', message, REPAIR, branches)
  }
  const [lost, foreign] = [txidsWith(comparison, 'decisionLost'), txidsWith(comparison, 'foreign')]
  const start = `Transactions committed in ${name}, and have no commit row`
  if (lost.length > 0)
    findings.error(
      'commitsLost',
      `${start}: ${listSome(lost)}. Their work in the deciding database is missing.`,
      REPAIR,
      lost,
    )
  if (foreign.length > 0) {
    const message = `${start}: ${listSome(foreign)}. These tables do not know their processes: a failover or a restore lost them, or another application ran them.`
    findings.warning('commitsForeign', message, `Unless it was another application: ${REPAIR}`, foreign)
  }
  const isDamaged = [...mismatches.values()].some(isDamage)
  const unclear = txidsWith(comparison, 'unwitnessed', 'maybeAlone')
  if (unclear.length > 0) {
    const message = `For these transactions the rows prove nothing: ${listSome(unclear)}. They may have used only ${name}, or have left no witness row there.`
    // Branches that only lock leave none in a healthy system too.
    if (isDamaged || txidsWith(comparison, 'maybeAlone').length > 0)
      findings.warning('commitsInconclusive', message, `After a failover or a restore: ${REPAIR}`, unclear)
    else findings.add('ok', 'commitsInconclusive', message, undefined, unclear)
  }
  if (!isDamaged && foreign.length === 0 && error === undefined)
    findings.ok('witnessRows', `No lost commit was found in ${witnessRows} witness rows of ${name}.`)
}

/** The command may be reading another table than the applications write. */
function addWithoutRows(findings: Findings, name: string, comparison: Comparison): void {
  const txids = [...comparison.mismatches.keys()]
  if (txids.length === 0)
    return findings.ok(
      'noWitnessRows',
      `${name} has no witness rows, except perhaps of joined calls, so lost commits can’t be found there.`,
    )
  const message = `Transactions wrote witness rows in ${name}, and none at all was found: ${listSome(txids)}.`
  const advice = `If the applications use another table, name it with --witness. Otherwise their work in ${name} is missing. ${REPAIR}`
  findings.warning('commitsInconclusive', message, advice, txids)
}
