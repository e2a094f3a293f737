import { expect, test } from 'vitest'
import { FAILPOINT_NAMES } from '../../../src/base/index.ts'
import { crashPointTables } from './tables.ts'

test('names tell component, step and moment, and nothing of a table cell breaks it', () => {
  for (const name of FAILPOINT_NAMES) expect(name).toMatch(/^[a-z]+(\.[a-z-]+){2,3}$/)
  const rows = crashPointTables()
    .split('\n')
    .filter((line) => line.startsWith('| `'))
  expect(rows).toHaveLength(FAILPOINT_NAMES.length)
})
