import { expect, test } from 'vitest'
import { ChurnMap } from './churn-map.ts'
import { Prng } from './prng.ts'

test('it has the entries of a Map, in their order, however often it has copied itself', () => {
  const prng = new Prng(7)
  const [ours, plain] = [new ChurnMap<number, object>(), new Map<number, object>()]
  for (let step = 0; step < 20_000; step++) {
    const [added, deleted, value] = [prng.below(50), prng.below(50), { step }]
    for (const map of [ours, plain]) {
      map.set(added, value)
      map.delete(deleted)
    }
    if (step % 100 === 0) expect([ours.size, ...ours.values()]).toEqual([plain.size, ...plain.values()])
  }
})

test('a loop sees no entry that was deleted after the map had copied itself', () => {
  const map = new ChurnMap<number, { key: number }>()
  for (let key = 0; key < 5_000; key++) map.set(key, { key })
  const seen: number[] = []
  for (const { key } of map.values()) {
    seen.push(key)
    map.delete(key)
    map.delete(key + 1)
  }
  expect(seen).toEqual(Array.from({ length: 2_500 }, (_, index) => 2 * index))
})
