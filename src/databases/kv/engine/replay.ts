import type { StoredRecord, Wal } from '../../../wal/index.ts'
import { KvRulesChangedError, KvStoreMismatchError } from './errors.ts'
import { decodeKvRecord } from './records.ts'
import type { KvState } from './state.ts'
import type { StoreMark } from './store.ts'

export interface ReplayOptions {
  readonly state: KvState
  readonly uniquePrefixes: readonly string[]
  /** The store's mark; undefined for a new store. */
  readonly mark: StoreMark | undefined
}

/** Replays the log at the start: applies what the store does not have, and checks that both belong together. */
export class Replay {
  readonly #options: ReplayOptions
  #begun = false

  constructor(options: ReplayOptions) {
    this.#options = options
  }

  /** Whether log and store are new. */
  get empty(): boolean {
    return !this.#begun
  }

  /** The next record. @throws KvLogMalformedError, KvStoreMismatchError, KvRulesChangedError */
  record({ type, payload, position }: StoredRecord): void {
    const { state, uniquePrefixes, mark } = this.#options
    // The store has its effects, or the branch is still in doubt and was written again after the mark.
    if (mark !== undefined && position < mark.position) return
    const record = decodeKvRecord(type, payload)
    if (!this.#begun && (record.kind !== 'head' || position !== (mark?.position ?? position))) throw mismatch(mark)
    this.#begun = true
    if (record.kind === 'head' && !sameStrings(record.uniquePrefixes, uniquePrefixes)) {
      throw new KvRulesChangedError(record.uniquePrefixes, uniquePrefixes)
    }
    state.apply(record)
  }

  /** Checks log and store after the last record. @throws KvStoreMismatchError */
  end(wal: Pick<Wal, 'storeId' | 'begin'>): void {
    const { mark } = this.#options
    if (mark === undefined ? wal.begin > 0 : !this.#begun || mark.storeId !== wal.storeId) throw mismatch(mark)
  }
}

function mismatch(mark: StoreMark | undefined): KvStoreMismatchError {
  return mark === undefined
    ? new KvStoreMismatchError('the data is empty, but the beginning of the log was removed')
    : new KvStoreMismatchError(
        `the data belongs to log ${mark.storeId} at position ${mark.position}, which is not this log`,
      )
}

function sameStrings(a: readonly string[], b: readonly string[]): boolean {
  return a.length === b.length && a.every((text) => b.includes(text))
}
