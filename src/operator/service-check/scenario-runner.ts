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

/** Checks one rule. A broken rule ends its story, because later rules would fail for the same reason. */
export type Must = (rule: string, advice: string, check: () => Promise<void>) => Promise<void>

/** Thrown by a check when the service's behaviour may be correct. */
export class Doubt extends Error {}

class StoryOver extends Error {}

/** Runs stories and collects their results. */
export class Verdicts {
  readonly #found: CheckResult[] = []

  get found(): readonly CheckResult[] {
    return this.#found
  }

  /** @returns false if a broken rule ended the story */
  async run(story: (must: Must) => Promise<void>): Promise<boolean> {
    try {
      await story((rule, advice, check) => this.#check(rule, advice, check))
      return true
    } catch (thrown) {
      if (thrown instanceof StoryOver) return false
      throw thrown
    }
  }

  async #check(rule: string, advice: string, check: () => Promise<void>): Promise<void> {
    try {
      await check()
    } catch (thrown) {
      const level = thrown instanceof Doubt ? 'doubtful' : 'wrong'
      this.#found.push({ rule, level, found: toError(thrown).message, advice })
      if (level === 'doubtful') return
      throw new StoryOver()
    }
    this.#found.push({ rule, level: 'ok', found: undefined, advice: undefined })
  }
}
