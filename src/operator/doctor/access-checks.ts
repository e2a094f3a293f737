import { accessDigest } from '../../coordinator/access/index.ts'
import type { NodeStatus } from '../../coordinator/admin-api/index.ts'
import type { ServerConfig } from '../../coordinator/config/index.ts'
import { isReserved } from '../../coordinator/config/index.ts'
import type { Finding } from './finding.ts'
import { Findings } from './finding.ts'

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

/** Warns if the configuration names no operators: under mutual TLS every certificate then has the operator role. */
export function checkOperatorRole({ tls, access }: Pick<ServerConfig, 'tls' | 'access'>): readonly Finding[] {
  const findings = new Findings('access')
  if (tls?.ca === undefined) return findings.found
  if (isReserved(access, 'operator'))
    findings.ok('operators', 'Only the operators named in access may settle branches, change members and take backups.')
  else
    findings.warning(
      'operatorsUnnamed',
      'Every client with a certificate from tls.ca, applications included, may settle branches, change members, take backups and lift the guard.',
      'List the certificate names of your operators in access.operator, on every coordinator.',
    )
  return findings.found
}
