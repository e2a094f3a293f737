import { beforeAll, expect, test } from 'vitest'
import { WorkerPool } from '../campaign/worker-pool.ts'
import { planOf } from '../faults/plan.ts'
import { simulate } from './simulation.ts'

const SEEDS = [1, 2]

async function fingerprint(seed: number): Promise<string> {
  const { hash, steps, simulatedMs } = await simulate(planOf(seed))
  return `${hash} ${steps} ${simulatedMs}`
}

const first: string[] = []

beforeAll(async () => {
  for (const seed of SEEDS) first.push(await fingerprint(seed))
})

test('one seed decides everything: twice the same run, and different seeds differ', async () => {
  // In another order, so that state from an earlier run would show.
  const second: string[] = []
  for (const seed of SEEDS.toReversed()) second.unshift(await fingerprint(seed))
  expect(second).toEqual(first)
  expect(new Set(first).size).toBe(SEEDS.length)
})

test('other processes come to the same, whatever ran in them before', { tags: ['slow'] }, async () => {
  using pool = new WorkerPool(1, [])
  const waiting = SEEDS.toReversed()
  await pool.run(
    () => {
      const seed = waiting.shift()
      return seed === undefined ? undefined : { seed, overrides: {} }
    },
    (answer) => {
      if (answer.kind === 'broken') throw new Error(answer.error)
      const { seed, hash, steps, simulatedMs } = answer.report
      expect(`${hash} ${steps} ${simulatedMs}`).toBe(first[SEEDS.indexOf(seed)])
    },
  )
})

test('participants take everything from the seed as well', { tags: ['slow'] }, async () => {
  const once = await simulate(planOf(4, 'participants'))
  await fingerprint(1)
  expect(await simulate(planOf(4, 'participants'))).toEqual(once)
})

test('listening to the story changes nothing', async () => {
  const notes: string[] = []
  const { hash } = await simulate(planOf(2), { onNote: ({ what }) => notes.push(what) })
  expect(notes.length).toBeGreaterThan(10)
  expect(hash).toBe(first[SEEDS.indexOf(2)]?.split(' ')[0])
})
