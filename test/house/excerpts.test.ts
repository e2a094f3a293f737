import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'

const root = resolve(dirname(fileURLToPath(import.meta.url)), '../..')

/** A code block whose first line names the example that it quotes. Other tests run the examples. */
const EXCERPT = /^```\w+\n\/\/ From (examples\/\S+)\n([\s\S]*?)^```/gm
const OMISSION = /^\/\/ ….*\n/m

const unindented = (code: string): string => code.replace(/^ +/gm, '')

test('every excerpt in the guides is in the example that it names', () => {
  const parts = readdirSync(join(root, 'docs/guides'))
    .flatMap((page) => [...readFileSync(join(root, 'docs/guides', page), 'utf8').matchAll(EXCERPT)])
    .flatMap(([, file = '', code = '']) => code.split(OMISSION).map((part) => ({ file, part })))
  expect(parts.length).toBeGreaterThan(10)
  const isQuoted = ({ file, part }: { file: string; part: string }): boolean =>
    unindented(readFileSync(join(root, file), 'utf8')).includes(unindented(part))
  expect(parts.filter((each) => !isQuoted(each))).toEqual([])
})
