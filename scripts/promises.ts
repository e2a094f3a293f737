// `npm run promises`: the tests of each promise (P1 to P11) and of each failure (F1 to F9, the rows of the table in
// docs/internals/design.md). `npm run verdict` checks that they have passed.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from './lib/prepare.ts'

const proofs = JSON.parse(readFileSync(join(root, 'test/house/promises.json'), 'utf8'))
for (const { promise, file, test } of proofs) console.log(`${promise}  ${file}\n    ${test}`)
