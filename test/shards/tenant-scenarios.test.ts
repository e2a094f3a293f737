// @module-tag search
// Small versions of the benchmarks `tenants` and `tenant-recovery`.
import { expect, test } from 'vitest'
import { NO_VIOLATIONS } from '../../bench/shards/audit.ts'
import { churn, recoverNewTenants, startIdleReplicas } from '../../bench/shards/tenant-scenarios.ts'
import { amount } from '../../lab/support/base/extent.ts'
import { testDeployment } from './scenario.support.ts'

const tags = ['slow', 'mariadb']

test('the connections, recovery statements and memory of a replica do not grow with the tenants', {
  tags,
}, async () => {
  const deployment = await testDeployment('postgres', 'mariadb')
  const idleWith = async (tenants: number) => {
    await deployment.addTenants(tenants - deployment.tenants.length)
    const replicas = await startIdleReplicas(deployment, 1, 100)
    await expect.poll(replicas.connections, { interval: 200 }).toBeLessThanOrEqual(2)
    return replicas.watch(1)
  }
  const [few, many] = [await idleWith(2), await idleWith(amount(24, 80))]

  expect(few.statementsOfResolve).toBeGreaterThan(0)
  expect(many.statementsOfResolve / few.statementsOfResolve).toBeLessThan(1.2)
  expect(many.heapBytes / few.heapBytes).toBeLessThan(1.2)

  // After each pass it waits until every tenant that it has opened is garbage.
  const { passes, results } = await churn(deployment, { passes: 2, connectionsMax: 4, callers: 8 })
  expect(results.committed).toBeGreaterThan(0)
  expect(results).not.toHaveProperty('RESOURCE_EXHAUSTED')
  // A busy server may list a session for a moment after its client has closed it.
  for (const { connections } of passes) expect(connections.median).toBeLessThanOrEqual(4)
})

test('a replica ends the branches that a killed one left in tenants which were added under load', {
  tags,
}, async () => {
  const { rounds, audit } = await recoverNewTenants(await testDeployment('postgres', 'mariadb'), amount(2, 6))

  for (const { step, outcome } of rounds) expect(outcome).toBe(step === 'commit' ? 'committed' : 'aborted')
  expect(audit.violations).toEqual(NO_VIOLATIONS)
  expect(audit.leftToOperator).toEqual([])
})
