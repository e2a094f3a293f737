import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { root } from '../support/program.support.ts'

test.each([
  { proof: 'a test on real servers', folders: ['test/sagas', 'test/cli', 'src/workflows/saga'] },
  { proof: 'a scene in the simulator', folders: ['lab/sim/saga', 'lab/sim/messages'] },
])('each failure that docs/internals/sagas.md lists has $proof', ({ folders }) => {
  const page = readFileSync(join(root, 'docs/internals/sagas.md'), 'utf8')
  const rows = [...page.matchAll(/^\| (S\d+) \|/gm)].map(([, row]) => row)
  expect(rows).toHaveLength(23)
  const code = folders
    .flatMap((folder) =>
      readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' }).map((file) => join(root, folder, file)),
    )
    .filter((file) => file.endsWith('.test.ts') && !file.endsWith('failure-table.test.ts'))
    .map((file) => readFileSync(file, 'utf8'))
    .join('\n')
  // A test's name, or the first cell of a table of tests.
  expect(rows.filter((row) => !new RegExp(`'${row}[:,'] ?`).test(code))).toEqual([])
})
