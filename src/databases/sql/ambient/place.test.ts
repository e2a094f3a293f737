import { expect, test } from 'vitest'
import { ownFolder } from './place.ts'

test.each([
  [
    '    at file:///app/node_modules/concordat/src/databases/sql/ambient/place.ts:5:13',
    'file:///app/node_modules/concordat/src/',
  ],
  ['    at Object.<anonymous> (C:\\concordat\\dist\\databases\\sql\\ambient\\place.js:5:13)', 'C:\\concordat\\dist\\'],
  ['    at file:///home/ada/concordat/bin/parts/chunk-LJOXSU5D.js:89:16', 'file:///home/ada/concordat/bin/parts/'],
  ['    at file:///app/bundle.js:5:13', undefined],
])('the lines of this package are known in its source and in its built parts: %s', (frame, folder) => {
  expect(ownFolder(`Error\n${frame}`)).toBe(folder)
})
