import { toError } from '../../base/index.ts'

/** The result of checking one rule. */
export interface CheckResult {
  /** What must hold, as a true sentence. */
  readonly rule: string
  /** `doubtful`: correct for some services, which the advice describes. */
  readonly level: 'ok' | 'doubtful' | 'wrong'
  /** What the service did instead. */
  readonly found: string | undefined
  /** How to fix the service. */
  readonly advice: string | undefined
}

/** Checks one rule. A broken rule ends its scenario, because later rules would fail for the same reason. */
export type CheckRule = (rule: string, advice: string, check: () => Promise<void>) => Promise<void>

/** Thrown by a check when the service's behaviour may be correct. */
export class InconclusiveResult extends Error {}

class ScenarioEnded extends Error {}

/** Runs scenarios and collects their results. */
export class ScenarioRunner {
  readonly #found: CheckResult[] = []

  get found(): readonly CheckResult[] {
    return this.#found
  }

  /** @returns false if a broken rule ended the scenario */
  async run(scenario: (must: CheckRule) => Promise<void>): Promise<boolean> {
    try {
      await scenario((rule, advice, check) => this.#check(rule, advice, check))
      return true
    } catch (thrown) {
      if (thrown instanceof ScenarioEnded) return false
      throw thrown
    }
  }

  async #check(rule: string, advice: string, check: () => Promise<void>): Promise<void> {
    try {
      await check()
    } catch (thrown) {
      const level = thrown instanceof InconclusiveResult ? 'doubtful' : 'wrong'
      this.#found.push({ rule, level, found: toError(thrown).message, advice })
      if (level === 'doubtful') return
      throw new ScenarioEnded()
    }
    this.#found.push({ rule, level: 'ok', found: undefined, advice: undefined })
  }
}
