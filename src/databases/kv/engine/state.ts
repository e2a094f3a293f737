import { assert, type Txid, txidTimeMs, unreachable } from '../../../base/index.ts'
import type { CommittedData } from './committed-data.ts'
import { KvLogMalformedError } from './errors.ts'
import { outcomeKey, WATERMARK_KEY } from './keys.ts'
import { type KvRecord, type KvRefusalReason, type PreparedRow, RefusalNumber, refusalReasonOf } from './records.ts'

/** The recorded end of a transaction. */
export type RecordedOutcome =
  | { readonly kind: 'committed' }
  /** It aborted after a vote to commit. */
  | { readonly kind: 'aborted' }
  /** It never voted commit, and never will. */
  | { readonly kind: 'refused'; readonly reason: KvRefusalReason }
  /** It is older than the watermark, so its outcome is no longer stored. */
  | { readonly kind: 'forgotten' }

const COMMITTED = 100
const ABORTED = 101

/**
 * The state that results from the log: branches in doubt, outcomes and data. The same code applies each record when it
 * is appended and when it is replayed after a start, so both give the same state.
 */
export class KvState {
  readonly #data: CommittedData
  readonly #inDoubt = new Map<Txid, PreparedRow>()
  #watermarkMs: number

  constructor(data: CommittedData) {
    this.#data = data
    this.#watermarkMs = data.get(WATERMARK_KEY)?.readUIntBE(0, 6) ?? 0
  }

  /** Branches without an outcome whose vote to commit is in the log, or on its way to the disk. */
  get inDoubt(): ReadonlyMap<Txid, PreparedRow> {
    return this.#inDoubt
  }

  /** Outcomes of txids from before this time are forgotten; ms since 1970. */
  get watermarkMs(): number {
    return this.#watermarkMs
  }

  outcomeOf(txid: Txid): RecordedOutcome | undefined {
    if (this.#inDoubt.has(txid)) return undefined
    if (txidTimeMs(txid) < this.#watermarkMs) return { kind: 'forgotten' }
    const stored = this.#data.get(outcomeKey(txid))?.[0]
    if (stored === undefined) return undefined
    if (stored === COMMITTED) return { kind: 'committed' }
    return stored === ABORTED ? { kind: 'aborted' } : { kind: 'refused', reason: refusalReasonOf(stored) }
  }

  /** @throws KvLogMalformedError if the record contradicts the state, which then stays unchanged */
  apply(record: KvRecord): void {
    switch (record.kind) {
      case 'head':
        return
      case 'prepared':
        if (this.#inDoubt.has(record.row.txid)) throw contradiction(record.kind, record.row.txid, 'is in doubt already')
        this.#inDoubt.set(record.row.txid, record.row)
        return
      case 'inDoubt':
        this.#inDoubt.set(record.row.txid, record.row)
        return
      case 'committed':
        this.#data.apply(this.#taken(record.txid, record.kind).effects)
        return this.#keepOutcome(record.txid, COMMITTED)
      case 'aborted':
        this.#taken(record.txid, record.kind)
        return this.#keepOutcome(record.txid, ABORTED)
      case 'refused':
        if (this.#inDoubt.has(record.txid)) throw contradiction(record.kind, record.txid, 'is in doubt')
        return this.#keepOutcome(record.txid, RefusalNumber[record.reason])
      case 'forgotten':
        return this.#raiseWatermark(record.beforeMs)
      default:
        return unreachable(record)
    }
  }

  #taken(txid: Txid, kind: KvRecord['kind']): PreparedRow {
    const row = this.#inDoubt.get(txid)
    if (row === undefined) throw contradiction(kind, txid, 'is not in doubt')
    this.#inDoubt.delete(txid)
    return row
  }

  #keepOutcome(txid: Txid, code: number): void {
    assert(code > 0 && code < 256, 'an outcome is one byte')
    this.#data.apply([{ key: outcomeKey(txid), value: Buffer.from([code]) }])
  }

  #raiseWatermark(beforeMs: number): void {
    if (beforeMs <= this.#watermarkMs) return
    this.#watermarkMs = beforeMs
    const value = Buffer.alloc(6)
    value.writeUIntBE(beforeMs, 0, 6)
    this.#data.apply([{ key: WATERMARK_KEY, value }])
  }
}

function contradiction(kind: string, txid: Txid, what: string): KvLogMalformedError {
  return new KvLogMalformedError(`there is a "${kind}" record for ${txid}, which ${what}`)
}
