import type { Reporter, TestCase, TestModule, TestSuite } from 'vitest/node'
import { NEEDS } from '../../scripts/lib/needs.ts'
import { otherTurns } from '../../scripts/lib/turns.ts'
import { SEED } from '../support/base/extent.ts'
import { repeatCommand } from './repeat-command.ts'
import { type Result, writeResults } from './results.ts'

/** Says what was skipped and how to repeat a failure, and records the results for `npm run verdict`. */
export class ResultsReporter implements Reporter {
  readonly #unmet: readonly string[]
  /** Undefined if Vitest was started directly. */
  readonly #part = process.env.CONCORDAT_TESTS

  constructor(unmet: readonly string[]) {
    this.#unmet = unmet
  }

  onTestRunEnd(modules: readonly TestModule[]): void {
    const tests = modules.flatMap((module) => [...module.children.allTests()])
    if (this.#part !== undefined) writeResults(this.#part, modules.flatMap(resultsOf))
    this.#reportSkipped(tests)
    for (const module of modules.filter((each) => !each.ok())) this.#reportFailed(module)
  }

  #reportSkipped(tests: readonly TestCase[]): void {
    const [slow, quick] = [tests.filter(isSlow), tests.filter((test) => !isSlow(test))]
    if (this.#part === 'quick' && slow.length > 0) console.log(`${slow.length} tests are left to: npm run test:slow`)
    if (this.#part === 'slow' && quick.length > 0) console.log(`${quick.length} tests are left to: npm test`)
    const own = this.#part === 'quick' ? quick : this.#part === 'slow' ? slow : tests
    for (const name of this.#unmet) {
      const { length } = own.filter(({ tags }) => tags.includes(name))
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

function isSlow({ tags }: TestCase): boolean {
  return tags.includes('slow')
}

function titlesOf({ parent, name }: TestCase | TestSuite): string[] {
  return parent.type === 'module' ? [name] : [...titlesOf(parent), name]
}

function resultsOf(module: TestModule): Result[] {
  return [...module.children.allTests()].map((test, position) => ({
    file: module.relativeModuleId,
    titles: titlesOf(test),
    position,
    state: stateOf(test),
    durationMs: Math.round(test.diagnostic()?.duration ?? 0),
  }))
}

function stateOf(test: TestCase): Result['state'] {
  const { state } = test.result()
  // A test that passes only when it is retried is flaky.
  if (test.diagnostic()?.flaky) return 'failed'
  if (state === 'passed' || state === 'failed') return state
  return otherTurns().some((tag) => test.tags.includes(tag)) ? 'rotated' : 'skipped'
}
