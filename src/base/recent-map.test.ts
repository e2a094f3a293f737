import { expect, test } from 'vitest'
import { Prng } from './prng.ts'
import { RecentMap } from './recent-map.ts'

test.each([0, 1, 8])('a map of %i keeps the keys that were added last, whatever is deleted in between', (sizeMax) => {
  const prng = new Prng(sizeMax)
  const map = new RecentMap<number, number>(sizeMax)
  let keys: number[] = []
  for (let step = 0; step < 2_000; step++) {
    const key = prng.below(30)
    if (prng.chance(0.1)) {
      expect(map.delete(key)).toBe(keys.includes(key))
      keys = keys.filter((each) => each !== key)
    } else {
      map.set(key, step)
      if (!keys.includes(key)) keys.push(key)
      if (keys.length > sizeMax) keys.shift()
    }
    expect([...map.keys()]).toEqual(keys)
  }
})
