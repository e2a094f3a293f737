import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Part } from '../../scripts/lib/parts.ts'

/** What became of one test. */
export interface Result {
  /** Relative to the repository. */
  readonly file: string
  /** The titles of its suites, and then its own. */
  readonly titles: readonly string[]
  /** `long`: only the long run has it. */
  readonly state: 'passed' | 'failed' | 'skipped' | 'long'
}

/** One run of a part. It has no results for the tests of other parts. */
export interface PartResults {
  readonly part: Part
  readonly tests: readonly Result[]
  /** The elapsed time of each file, with its imports and hooks. */
  readonly durationsMs: Readonly<Record<string, number>>
}

export function writeResults(folder: string, results: PartResults): void {
  mkdirSync(folder, { recursive: true })
  writeFileSync(join(folder, `${results.part}.json`), JSON.stringify(results))
}

/** The latest run of each of these parts that has run. */
export function readResults(folder: string, parts: readonly Part[]): PartResults[] {
  const files = parts.map((part) => join(folder, `${part}.json`)).filter(existsSync)
  return files.map((file) => JSON.parse(readFileSync(file, 'utf8')))
}
