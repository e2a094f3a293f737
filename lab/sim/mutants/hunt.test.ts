import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { MutantHunter } from './hunt.ts'
import { MUTANTS } from './index.ts'

// A change of timing makes recorded seeds stale, and the hunt slower. `npm run sim:mutants -- --record` renews them.
describe('the simulator', { tags: ['long'] }, () => {
  let hunter: MutantHunter
  beforeAll(() => {
    hunter = new MutantHunter()
  })
  afterAll(() => hunter[Symbol.dispose]())

  test.each(MUTANTS)('finds the mutant $name', async (mutant) => {
    const { found, broken } = await hunter.hunt(mutant)
    expect(broken, 'runs that also fail without the mutant').toEqual([])
    expect(found, mutant.mistake).toBeDefined()
  })
})
