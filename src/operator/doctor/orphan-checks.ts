import { parseGid, txidTimeMs } from '../../base/index.ts'
import { describeSiblingsOf, type InDoubtBranch, leaderOf } from '../../coordinator/admin-api/index.ts'
import type { ServerConfig } from '../../coordinator/config/index.ts'
import { untilOrphanMs } from '../../protocol/index.ts'
import { DirectDatabases } from '../direct-databases/index.ts'
import type { CoordinatorAnswer } from './ask-coordinators.ts'
import { type Finding, Findings } from './finding.ts'

/** Limits on the branches that are read and on the transactions that the report names. */
const LISTED_MAX = 1_000
const NAMED_MAX = 5

const ADVICE =
  'If the log that it was begun against still exists, start its coordinator. Otherwise follow "Orphaned branches" in docs/operating/incidents.md.'

/**
 * Looks for prepared branches that no reachable log owns. It reads the databases itself, so it works without a fleet.
 */
export async function checkOrphans(
  config: ServerConfig,
  answers: readonly CoordinatorAnswer[],
  timeoutMs: number,
): Promise<readonly Finding[]> {
  const findings = new Findings('orphaned branches')
  const leader = leaderOf(answers.filter(({ status }) => status?.cluster === config.cluster))
  const nowMs = Date.now()
  const startedMs = nowMs - (leader?.uptimeMs ?? 0)
  const branches = await oldBranches(config, timeoutMs)
  // Only the leader knows which branches of its own cluster it can decide.
  const orphans = branches.filter(({ gid, txid, ageMs }) => {
    if (leader !== undefined && parseGid(gid)?.cluster === config.cluster) return false
    return untilOrphanMs({ txid, preparedMs: ageMs, nowMs, startedMs }) === 0
  })
  const named = orphans.filter((each) => each === orphans.find(({ txid }) => txid === each.txid))
  for (const each of named.slice(0, NAMED_MAX)) {
    const what = `${each.gid}, begun at ${new Date(txidTimeMs(each.txid)).toISOString()}, keeps its locks in ${each.resource}`
    findings.warning(
      'orphan',
      `${what}, and no log that answers can decide it. ${describeSiblingsOf(each, orphans)}`,
      ADVICE,
    )
  }
  const counted = (leader?.orphans ?? []).reduce((sum, { count }) => sum + count, 0)
  const total = Math.max(counted, orphans.length)
  if (counted > orphans.length || named.length > NAMED_MAX)
    findings.warning(
      'orphans',
      `Prepared branches that only an operator can end: ${total}.`,
      'To list them: concordat in-doubt. Then follow "Orphaned branches" in docs/operating/incidents.md.',
    )
  return findings.found
}

/** A database that can't be opened or read is reported by its own checks. */
async function oldBranches({ resources }: ServerConfig, timeoutMs: number): Promise<readonly InDoubtBranch[]> {
  const urls = resources.map(({ url }) => url)
  await using databases = await DirectDatabases.open(urls, timeoutMs).catch(() => undefined)
  return (await databases?.list(LISTED_MAX))?.branches ?? []
}
