import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import proofs from './promises.json' with { type: 'json' }

// `npm run verdict` checks that each proof has passed in the run.
test('every promise and every failure of the design page has proofs', () => {
  const design = readFileSync(new URL('../../docs/internals/design.md', import.meta.url), 'utf8')
  const promises = [...design.matchAll(/^\| (P\d+) \|/gm)].map(([, promise]) => promise)
  expect(promises).toHaveLength(12)
  const failures = Array.from({ length: 9 }, (_, index) => `F${index + 1}`)
  expect(new Set(proofs.map(({ promise }) => promise))).toEqual(new Set([...promises, ...failures]))
})
