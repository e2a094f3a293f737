import { readFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import proofs from './promises.json' with { type: 'json' }

const root = resolve(dirname(fileURLToPath(import.meta.url)), '../..')
const design = readFileSync(join(root, 'docs/internals/design.md'), 'utf8')

/** Whether a text in the file begins so: a test's name does. */
function hasTest(file: string, name: string): boolean {
  const code = readFileSync(join(root, file), 'utf8')
  return [`'${name}`, `"${name}`, `\`${name}`].some((beginning) => code.includes(beginning))
}

test('every promise and every failure of the design page has tests, and each of them exists', () => {
  const missing = proofs.filter(({ file, test: name }) => !hasTest(file, name))
  expect(missing).toEqual([])
  const promises = [...design.matchAll(/^\| (P\d) \|/gm)].map(([, promise]) => promise)
  expect(promises).toHaveLength(9)
  const failures = Array.from({ length: 9 }, (_, index) => `F${index + 1}`)
  expect(new Set(proofs.map(({ promise }) => promise))).toEqual(new Set([...promises, ...failures]))
})
