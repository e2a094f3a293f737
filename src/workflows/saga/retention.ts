import type { Clock, Logger } from '../../base/index.ts'
import { Retention } from '../sql-tables/index.ts'
import type { CleanUp } from './journal/clean-up.ts'

/** The maximum interval between passes. Each pass scans the saga table. */
const PASS_MS_MAX = 10 * 60_000

/** Deletes sagas in the background, `retentionMs` after their end. */
export function sagaRetention(cleanUp: CleanUp, retentionMs: number, clock: Clock, logger: Logger): Retention {
  let pass: AsyncGenerator<number> | undefined
  let nextPassMs = 0
  const deleteBatch = async (): Promise<boolean> => {
    if (pass === undefined) {
      if (clock.monotonicMs() < nextPassMs) return false
      nextPassMs = clock.monotonicMs() + Math.min(PASS_MS_MAX, retentionMs / 10)
      pass = cleanUp.batches((await cleanUp.nowMs()) - retentionMs)
    }
    if ((await pass.next()).done === true) pass = undefined
    return pass !== undefined
  }
  return new Retention({ what: 'ended sagas', retentionMs, deleteBatch, clock, logger })
}
