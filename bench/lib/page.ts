// The generated tables of docs/reference/benchmarks.md. Each stands between two marks, and begins with the command that measured it.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from './built.ts'

const PAGE = join(root, 'docs/reference/benchmarks.md')

/** Replaces the section of a benchmark, if the page has one. */
export function writeSection(name: string, command: string, conditions: string, summary: string): void {
  replaceSection(PAGE, name, `\`${command}\` (${conditions})\n\n${summary}`)
}

/** Replaces the text between the marks of a generated section, if the file has them. */
export function replaceSection(file: string, name: string, text: string): void {
  const page = readFileSync(file, 'utf8')
  const [open, close] = [`<!-- bench:${name} -->`, `<!-- /bench:${name} -->`]
  const from = page.indexOf(open)
  if (from < 0) return
  const to = page.indexOf(close, from)
  if (to < 0) throw new Error(`${file} lacks ${close}`)
  writeFileSync(file, `${page.slice(0, from)}${open}\n${text}\n${page.slice(to)}`)
}

/** The arguments with which each section was measured. `--node` is left out, because the page has none of its rows. */
export function recordedArguments(): readonly (readonly string[])[] {
  const sections = readFileSync(PAGE, 'utf8').matchAll(/^<!-- bench:\S+ -->\n`npm run bench -- ([^`]+)`/gm)
  return [...sections].map(([, words = '']) => words.replace(' --node PATH', '').split(' '))
}
