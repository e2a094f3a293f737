import { expect, test } from 'vitest'
import { type IssuerId, issueTxid } from '../base/index.ts'
import { KilledReplicas } from './killed-replicas.ts'

test('only a kill that leaves branches is measured, until the last of them has ended', () => {
  const [living, dead, finishing] = [1, 2, 3] as [IssuerId, IssuerId, IssuerId]
  const replicas = new KilledReplicas()
  const list = (atMs: number, ...issuers: readonly IssuerId[]): void =>
    replicas.observe(
      issuers.map((issuer, sequence) => issueTxid(0, issuer, sequence)),
      atMs,
      atMs + 5,
    )
  replicas.add(dead, 1_000)
  replicas.add(finishing, 1_000)
  list(1_010, living, dead, dead, finishing)
  list(1_400, living, dead, dead)
  list(1_800, dead)
  expect(replicas.freeAfterMs).toEqual([])
  list(2_200, living)
  list(2_600)
  expect(replicas.freeAfterMs).toEqual([1_205])
})
