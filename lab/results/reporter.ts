import type { Reporter, TestCase, TestModule, TestSuite } from 'vitest/node'
import { NEEDS } from '../../scripts/lib/needs.ts'
import { belongsTo, type Part } from '../../scripts/lib/parts.ts'
import { RESULTS_FOLDER } from '../../scripts/lib/prepare.ts'
import { SEED } from '../support/base/extent.ts'
import { repeatCommand } from './repeat-command.ts'
import { type Result, writeResults } from './results.ts'

/** Says what was skipped and how to repeat a failure, and records the results for `npm run verdict`. */
export class ResultsReporter implements Reporter {
  readonly #unmet: readonly string[]
  /** Undefined if Vitest was started directly. */
  readonly #part = process.env.CONCORDAT_TESTS as Part | undefined

  constructor(unmet: readonly string[]) {
    this.#unmet = unmet
  }

  onTestRunEnd(modules: readonly TestModule[]): void {
    const tests = modules.flatMap((module) => [...module.children.allTests()])
    const part = this.#part
    const own = tests.filter(({ tags }) => part === undefined || belongsTo(part, tags))
    if (part !== undefined) record(part, modules, tests)
    if (own.length < tests.length)
      console.log(`${tests.length - own.length} tests belong to other parts: see docs/internals/testing.md`)
    this.#reportSkipped(own)
    for (const module of modules.filter((each) => !each.ok())) this.#reportFailed(module)
  }

  #reportSkipped(tests: readonly TestCase[]): void {
    for (const name of this.#unmet) {
      const { length } = tests.filter(({ tags }) => tags.includes(name))
      if (length > 0)
        console.log(`${length} tests were skipped, because they need ${NEEDS[name]!.what}. ${NEEDS[name]!.hint}.`)
    }
  }

  #reportFailed(module: TestModule): void {
    const failed = [...module.children.allTests('failed')].map(titlesOf)
    const run = { part: this.#part, seed: SEED, file: module.relativeModuleId }
    // If no test failed, a hook or an import did.
    for (const titles of failed.length > 0 ? failed : [[]])
      console.log(`To repeat: ${repeatCommand({ ...run, titles })}`)
  }
}

function record(part: Part, modules: readonly TestModule[], tests: readonly TestCase[]): void {
  const results = tests.flatMap((test): Result[] => {
    const name = { file: test.module.relativeModuleId, titles: titlesOf(test) }
    if (belongsTo(part, test.tags)) return [{ ...name, state: stateOf(test) }]
    // The slow part accounts for the long tests, so that each is counted once.
    return part === 'slow' && test.tags.includes('long') ? [{ ...name, state: 'long' }] : []
  })
  const durationsMs = Object.fromEntries(modules.map((module) => [module.relativeModuleId, durationMsOf(module)]))
  writeResults(process.env.CONCORDAT_RESULTS ?? RESULTS_FOLDER, { part, tests: results, durationsMs })
}

function durationMsOf(module: TestModule): number {
  const { setupDuration, collectDuration, duration } = module.diagnostic()
  return Math.round(setupDuration + collectDuration + duration)
}

function titlesOf({ parent, name }: TestCase | TestSuite): string[] {
  return parent.type === 'module' ? [name] : [...titlesOf(parent), name]
}

function stateOf(test: TestCase): Result['state'] {
  const { state } = test.result()
  // A test that passes only when it is retried is flaky.
  if (test.diagnostic()?.flaky) return 'failed'
  return state === 'passed' || state === 'failed' ? state : 'skipped'
}
