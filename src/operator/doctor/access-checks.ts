import { accessDigest } from '../../coordinator/access/index.ts'
import type { NodeStatus } from '../../coordinator/admin-api/index.ts'
import type { ServerConfig } from '../../coordinator/config/index.ts'
import type { Findings } from './finding.ts'

/** Compares the access rules that are in force on the coordinators with those of the configuration file. */
export function checkSameAccess(
  present: readonly NodeStatus[],
  { access }: Pick<ServerConfig, 'access'>,
  findings: Findings,
): void {
  const written = accessDigest(access)
  const different = present.filter((each) => each.accessDigest !== written)
  if (different.length > 0)
    findings.warning(
      'accessDiffers',
      `The access rules in force on ${nodesOf(different)} differ from those in this file, so a revoked caller may still be admitted.`,
      'Use the same `access` in the file of every coordinator. If it is the same, the log of that node says why the file is not in force.',
    )
  else if (access !== undefined)
    findings.ok('sameAccess', `The access rules of this file are in force on ${nodesOf(present)}.`)
}

function nodesOf(statuses: readonly NodeStatus[]): string {
  return `${statuses.length === 1 ? 'node' : 'nodes'} ${statuses.map(({ node }) => node).join(', ')}`
}
