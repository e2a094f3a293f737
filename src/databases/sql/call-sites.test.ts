import { expect, test } from 'vitest'
import { neededSite, usualSite } from './call-sites.ts'

test('after many calls that went well no more stacks are made, until one was needed', () => {
  // Other tests of this process may have used them up.
  neededSite(undefined)
  let recorded = 0
  while (usualSite() !== undefined) recorded += 1
  expect(recorded).toBeGreaterThan(0)
  expect(neededSite(usualSite())).toBeUndefined()
  expect(neededSite(usualSite())?.stack).toMatch(/stacks\.test/)
})
