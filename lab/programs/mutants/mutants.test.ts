import { expect, test } from 'vitest'
import { MUTANTS } from './mutants.ts'
import { SERVICE_MUTANTS } from './services.ts'
import { mutatedSources } from './source-copy.ts'

test.each([...MUTANTS, ...SERVICE_MUTANTS])(
  'the mutant %# ($name) changes places that exist exactly once',
  (mutant) => {
    expect(mutatedSources(mutant).size).toBeGreaterThan(0)
  },
)
