import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

/** What became of one test in one part of a run. */
export interface Result {
  /** Relative to the repository. */
  readonly file: string
  /** The titles of its suites, and then its own. */
  readonly titles: readonly string[]
  /** Its position in the file, because titles may repeat. */
  readonly position: number
  /** `rotated`: it runs on one of the next three commits. */
  readonly state: 'passed' | 'failed' | 'skipped' | 'rotated'
  readonly durationMs: number
}

export const RESULTS_FOLDER = fileURLToPath(new URL('../../.tmp/results/', import.meta.url))

export function writeResults(part: string, results: readonly Result[]): void {
  mkdirSync(RESULTS_FOLDER, { recursive: true })
  writeFileSync(join(RESULTS_FOLDER, `${part}.json`), JSON.stringify(results))
}

/** The results of the latest run of each part. */
export function readResults(): Result[] {
  const files = existsSync(RESULTS_FOLDER) ? readdirSync(RESULTS_FOLDER) : []
  return files.flatMap((file) => JSON.parse(readFileSync(join(RESULTS_FOLDER, file), 'utf8')) as Result[])
}
