import type { Result } from './results.ts'

/** A test that proves a promise of docs/internals/design.md, or covers a failure that the page lists. */
export interface Proof {
  readonly promise: string
  readonly file: string
  /** The beginning of its title, or of its suite's. In a table of tests, `%s` and `$name` stand for any value. */
  readonly test: string
}

export interface Verdict {
  readonly passed: number
  readonly failed: readonly Result[]
  /** Tests that no part has run. */
  readonly skipped: readonly Result[]
  /** The number of tests that are left to other commits. None of them counts as a proof. */
  readonly rotated: number
  /** Test files of which no part has reported a test. */
  readonly missingFiles: readonly string[]
  /** Proofs that match no test, or a test that did not pass. */
  readonly unproven: readonly Proof[]
}

/** Judges all parts of a run together: each test must have passed in one part, and failed in none. */
export function judge(results: readonly Result[], files: readonly string[], proofs: readonly Proof[]): Verdict {
  const tests = merge(results)
  const reported = new Set(tests.map(({ file }) => file))
  const isProven = (proof: Proof): boolean => {
    const matching = testsOf(proof, tests)
    return matching.length > 0 && matching.every(({ state }) => state === 'passed')
  }
  return {
    passed: tests.filter(({ state }) => state === 'passed').length,
    failed: tests.filter(({ state }) => state === 'failed'),
    skipped: tests.filter(({ state }) => state === 'skipped'),
    rotated: tests.filter(({ state }) => state === 'rotated').length,
    missingFiles: files.filter((file) => !reported.has(file)),
    unproven: proofs.filter((proof) => !isProven(proof)),
  }
}

const PRECEDENCE = { rotated: 0, skipped: 1, passed: 2, failed: 3 }

/** One result for each test. */
function merge(results: readonly Result[]): Result[] {
  const tests = new Map<string, Result>()
  for (const result of results) {
    const key = JSON.stringify([result.file, result.position, result.titles])
    const other = tests.get(key)
    if (other === undefined || PRECEDENCE[result.state] > PRECEDENCE[other.state]) tests.set(key, result)
  }
  return [...tests.values()]
}

function testsOf(proof: Proof, tests: readonly Result[]): Result[] {
  const literals = proof.test.split(/%[sid]|\$\w+/).map((text) => text.replace(/[$()*+.?[\\\]^{|}]/g, '\\$&'))
  const pattern = new RegExp(`^${literals.join('.+')}`)
  return tests.filter(({ file, titles }) => file === proof.file && titles.some((title) => pattern.test(title)))
}
