import { CI_PARTS, type Part } from '../../scripts/lib/parts.ts'
import type { PartResults, Result } from './results.ts'

/** A test that proves a promise of docs/internals/design.md, or covers a failure that the page lists. */
export interface Proof {
  readonly promise: string
  readonly file: string
  /** The beginning of its title, or of its suite's. In a table of tests, `%s` and `$name` stand for any value. */
  readonly test: string
}

export interface Verdict {
  readonly passed: number
  /** Names of tests, with their parts. */
  readonly failed: readonly string[]
  readonly skipped: readonly string[]
  /** The number of tests that only the long run has. None of them counts as a proof. */
  readonly long: number
  /** Parts that have reported no test. */
  readonly missingParts: readonly Part[]
  /** Test files of which no part has reported a test. */
  readonly missingFiles: readonly string[]
  /** Proofs that match no test, or a test that did not pass. */
  readonly unproven: readonly Proof[]
}

/** Judges the parts of a CI run together: each test must have passed in every part to which it belongs. */
export function judge(runs: readonly PartResults[], files: readonly string[], proofs: readonly Proof[]): Verdict {
  const tests = runs.flatMap(({ part, tests }) => tests.map((test) => ({ ...test, part })))
  const namesOf = (state: Result['state']): string[] =>
    tests.filter((test) => test.state === state).map(({ part, file, titles }) => [part, file, ...titles].join(' > '))
  const reported = new Set(tests.flatMap(({ part, file }) => [part, file]))
  const isProven = (proof: Proof): boolean => {
    const matching = testsOf(proof, tests)
    return matching.length > 0 && matching.every(({ state }) => state === 'passed')
  }
  return {
    passed: namesOf('passed').length,
    failed: namesOf('failed'),
    skipped: namesOf('skipped'),
    long: namesOf('long').length,
    missingParts: CI_PARTS.filter((part) => !reported.has(part)),
    missingFiles: files.filter((file) => !reported.has(file)),
    unproven: proofs.filter((proof) => !isProven(proof)),
  }
}

/** The time of each folder, such as `test/fleet`, over all parts. The longest is first. */
export function secondsByFolder(runs: readonly PartResults[]): [folder: string, seconds: number][] {
  const seconds = new Map<string, number>()
  for (const [file, ms] of runs.flatMap(({ durationsMs }) => Object.entries(durationsMs))) {
    const folder = file.split('/', 2).join('/')
    seconds.set(folder, (seconds.get(folder) ?? 0) + ms / 1000)
  }
  return [...seconds].sort(([, a], [, b]) => b - a)
}

function testsOf(proof: Proof, tests: readonly Result[]): Result[] {
  const literals = proof.test.split(/%[sid]|\$\w+/).map((text) => text.replace(/[$()*+.?[\\\]^{|}]/g, '\\$&'))
  const pattern = new RegExp(`^${literals.join('.+')}`)
  return tests.filter(({ file, titles }) => file === proof.file && titles.some((title) => pattern.test(title)))
}
