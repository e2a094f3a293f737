import { expect, test } from 'vitest'
import { neededSite, ownFolder, usualSite } from './call-sites.ts'

test('after many calls that went well no more stacks are made, until one was needed', () => {
  // Other tests of this process may have used them up.
  neededSite(undefined)
  let recorded = 0
  while (usualSite() !== undefined) recorded += 1
  expect(recorded).toBeGreaterThan(0)
  expect(neededSite(usualSite())).toBeUndefined()
  expect(neededSite(usualSite())?.stack).toMatch(/call-sites\.test/)
})

test.each([
  [
    '    at file:///app/node_modules/concordat/src/databases/sql/call-sites.ts:5:13',
    'file:///app/node_modules/concordat/src/',
  ],
  ['    at Object.<anonymous> (C:\\concordat\\dist\\databases\\sql\\call-sites.js:5:13)', 'C:\\concordat\\dist\\'],
  ['    at file:///home/ada/concordat/bin/parts/chunk-LJOXSU5D.js:89:16', 'file:///home/ada/concordat/bin/parts/'],
  ['    at file:///app/bundle.js:5:13', undefined],
])('the lines of this package are known in its source and in its built parts: %s', (frame, folder) => {
  expect(ownFolder(`Error\n${frame}`)).toBe(folder)
})
