// @module-tag long
import { afterAll, beforeAll, expect, test } from 'vitest'
import { cellOf, describeResult, MutantHunter } from '../../lab/programs/mutants/hunt.ts'
import { MUTANTS } from '../../lab/programs/mutants/mutants.ts'
import { slowOn } from './programs.support.ts'

let hunter: MutantHunter
beforeAll(() => {
  hunter = new MutantHunter()
})
afterAll(() => hunter[Symbol.asyncDispose]())

for (const mutant of MUTANTS) {
  test(`the check ${mutant.check} catches the mutant ${mutant.name}`, {
    tags: slowOn(cellOf(mutant).server),
  }, async () => {
    const result = await hunter.hunt(mutant)
    expect(result.kind, describeResult(result)).toBe('caught')
  })
}
