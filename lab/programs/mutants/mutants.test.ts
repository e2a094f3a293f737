import { expect, test } from 'vitest'
import { mutatedSources } from './hunt.ts'
import { MUTANTS } from './mutants.ts'

test.each(MUTANTS)('the mutant %# ($name) changes places that exist exactly once', (mutant) => {
  expect(mutatedSources(mutant).size).toBeGreaterThan(0)
})
