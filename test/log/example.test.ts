import { expect, test } from 'vitest'
import { Prng } from '../../src/base/index.ts'
import { pause, until } from '../support/waiting.support.ts'
import { LockService } from './lock-service.support.ts'

const NODES = [1, 2, 3]

test('the lock service of the manual answers on every node, and keeps its locks when all are killed', {
  tags: ['slow'],
}, async () => {
  const service = await LockService.start()
  expect(await until('a node answers', () => service.ask(1, 'PUT', 'printer', 'ann'))).toMatchObject({ token: 1 })
  for (const node of NODES) expect(await service.ask(node, 'PUT', 'printer', 'bob')).toMatchObject({ owner: 'ann' })
  for (const each of service.processes) await each.kill()
  for (const each of service.processes) each.start()
  const again = await until('a node answers again', () => service.ask(2, 'PUT', 'printer', 'ann'))
  expect(again).toMatchObject({ done: true, token: 2 })
  expect(await service.ask(3, 'DELETE', 'printer', 'ann')).toEqual({ done: true })
})

interface Grant {
  readonly owner: string
  readonly token: number
  readonly askedMs: number
  readonly grantedMs: number
  /** When its owner began to give it back. */
  returnedMs?: number
}

const RUN_MS = 40_000

test('while its processes are killed and paused, no lock ever has two owners', { tags: ['long'] }, async () => {
  const service = await LockService.start()
  await until('a node answers', () => service.ask(1, 'PUT', 'other', 'ann'))
  const prng = new Prng(1)
  const grants: Grant[] = []
  const endMs = performance.now() + RUN_MS
  const goesOn = (): boolean => performance.now() < endMs || grants.length <= 50
  const client = async (owner: string): Promise<void> => {
    while (goesOn()) {
      const askedMs = performance.now()
      const answer = await service.ask(1 + prng.below(3), 'PUT', 'printer', owner)
      if (answer?.done && answer.token !== undefined) {
        const grant: Grant = { owner, token: answer.token, askedMs, grantedMs: performance.now() }
        grants.push(grant)
        await pause(prng.below(20))
        grant.returnedMs = performance.now()
        await service.ask(1 + prng.below(3), 'DELETE', 'printer', owner)
      }
      await pause(prng.below(20))
    }
  }
  const clients = ['ann', 'bob', 'cem', 'dia'].map(client)
  while (performance.now() < endMs) {
    const victim = service.processes[prng.below(3)]!
    if (prng.below(2) === 0) {
      await victim.kill()
      await pause(500)
      victim.start()
    } else {
      victim.signal('SIGSTOP')
      await pause(2_500)
      victim.signal('SIGCONT')
    }
    await pause(2_000)
  }
  await Promise.all(clients)
  const inOrder = grants.toSorted((a, b) => a.token - b.token)
  for (const [at, grant] of inOrder.entries()) {
    const before = inOrder[at - 1]
    if (before === undefined) continue
    expect(grant.token).toBeGreaterThan(before.token)
    expect(grant.grantedMs, 'a later grant has a higher token').toBeGreaterThan(before.askedMs)
    if (before.owner === grant.owner) continue
    // The lock was given back, or its ten seconds were over.
    const freeMs = Math.min(before.returnedMs ?? Number.POSITIVE_INFINITY, before.askedMs + 10_000)
    expect(grant.grantedMs, `token ${grant.token} came while token ${before.token} was held`).toBeGreaterThan(freeMs)
  }
})
