import { expect, test } from 'vitest'
import { statusOf } from '../../../lab/support/doctor/statuses.ts'
import { accessDigest } from '../../coordinator/access/index.ts'
import type { ServerConfig } from '../../coordinator/config/index.ts'
import { checkSameAccess } from './access-checks.ts'
import { Findings } from './finding.ts'

type Access = ServerConfig['access']
const FILE: Access = { operator: ['anna', 'carl'], tokens: [] }

function check(...inForce: readonly Access[]): readonly string[] {
  const findings = new Findings('fleet')
  const statuses = inForce.map((access, index) => statusOf(index + 1, { accessDigest: accessDigest(access) }))
  checkSameAccess(statuses, { access: FILE }, findings)
  return findings.found.map(({ what, message }) => `${what} ${/nodes? [\d, ]*\d/.exec(message)}`)
}

test('the order of names makes no difference', () => {
  expect(check(FILE, { operator: ['carl', 'anna'], tokens: [], revoked: [] })).toEqual(['sameAccess nodes 1, 2'])
})

test.each<Access>([
  undefined,
  { ...FILE, operator: ['anna', 'ben', 'carl'] },
  { ...FILE, viewer: [] },
  { ...FILE, revoked: ['1F'] },
  { ...FILE, approvals: 'againstDecision' },
  { ...FILE, tokens: [{ name: 'ben', role: 'operator', sha256: '0'.repeat(64) }] },
])('a node with the rules %j is named', (access) => {
  expect(check(FILE, access)).toEqual(['accessDiffers node 2'])
})
