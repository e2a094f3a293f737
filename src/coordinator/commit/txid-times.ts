import { type Clock, type TrustedTime, type Txid, txidTimeMs } from '../../base/index.ts'
import type { Refusal } from '../../protocol/index.ts'
import { refusal } from '../../protocol/index.ts'
import type { Ledger } from '../ledger/index.ts'
import type { CoordinatorOptions } from './options.ts'

export interface TxidTimesParts {
  readonly clock: Clock
  readonly ledger: Pick<Ledger, 'watermarkMs' | 'suggestWatermark' | 'finishedCount'>
  /** Belongs to the process, because it must outlive a leadership. */
  readonly time: TrustedTime
  readonly options: CoordinatorOptions
}

/**
 * Finished transactions are kept in memory. When their number exceeds `keepCount` by this factor, the leader trusts the
 * clocks at once instead of waiting a day to confirm a forward jump.
 */
const HELD_FACTOR = 10

/** A leader's view of the times in txids: which are in the future, and which are so old that they may be forgotten. */
export class TxidTimes {
  readonly #parts: TxidTimesParts

  constructor(parts: TxidTimesParts) {
    this.#parts = parts
  }

  /** The leader accepted a request for this transaction. */
  heard(txid: Txid): void {
    this.#parts.time.observe(txidTimeMs(txid))
  }

  /**
   * The watermark passes a txid from the future only when the clocks have caught up, so its outcome could not be
   * forgotten. Only commits are refused: a branch that is prepared under such a txid holds locks until its abort is
   * written. The fleet has agreed on the watermark, so a leader whose own clock is behind compares with that.
   */
  tooNew(txid: Txid): Refusal | undefined {
    const { clock, ledger, options } = this.#parts
    const aheadMs = txidTimeMs(txid) - Math.max(clock.wallMs(), ledger.watermarkMs)
    if (aheadMs <= options.aheadMaxMs) return undefined
    const seconds = Math.round(aheadMs / 1_000)
    return refusal(
      'TXN_TOO_NEW',
      undefined,
      `the txid was made ${seconds} s ahead of this coordinator’s clock, so nothing was done; set the clocks of client and coordinators correctly, then begin a new transaction`,
    )
  }

  /**
   * The watermark to propose now, if it is worth a record. It only rises, and an older transaction can't be committed
   * any more. So it follows a time that no wrong clock can move ahead (see TrustedTime).
   */
  watermark(): number | undefined {
    const { ledger, options, time } = this.#parts
    const { keepMs, keepCount, fenceMs } = options
    if (ledger.finishedCount > HELD_FACTOR * keepCount) time.trustClocks()
    const nowMs = time.nowMs()
    // No transaction has begun, so there is nothing to forget, and no clock to compare with.
    if (nowMs === undefined) return undefined
    const beforeMs = ledger.suggestWatermark({ nowMs, keepMs, keepCount, fenceMs })
    return beforeMs !== undefined && beforeMs > ledger.watermarkMs ? beforeMs : undefined
  }
}
