import { assert, type ByteReader, CodecError } from '../../base/index.ts'
import type { Settlement } from '../../protocol/transaction.ts'
import { BlockReader } from './block-reader.ts'
import { phaseTwoBranches } from './branches.ts'
import { digestOfParts, partsOf, TransactionSums } from './digest.ts'
import { isBehindWatermark } from './knowledge.ts'
import { CLAIMS_MAX } from './ownership.ts'
import { countUndecided, needsOperator } from './settlements.ts'
import {
  BlockType,
  claim,
  DIGEST_BYTES,
  ENTRY_BYTES,
  logIdentity,
  notedTransaction,
  openTransaction,
  SNAPSHOT_VERSION,
  settlement,
} from './snapshot-format.ts'
import { emptyLedgerState, type LedgerState, type NotedTransaction, type OpenTransaction } from './state.ts'
import { TxidKey } from './txid-key.ts'

/**
 * Restores a ledger from a snapshot (snapshot-format.ts). For any bytes, the result either satisfies the invariants of
 * state.ts and has the digest in the snapshot, or there is no result.
 */
export class LedgerRestore {
  readonly #install: (state: LedgerState) => void
  readonly #blocks = new BlockReader()
  readonly #sums = new TransactionSums()
  readonly #key = new TxidKey()
  #state = emptyLedgerState()
  #lastType = 0
  #decided = 0
  #failure: CodecError | undefined
  #finished = false

  /** Called by `Ledger.restore`. */
  constructor(install: (state: LedgerState) => void) {
    this.#install = install
  }

  /**
   * Reads the next bytes. They may be cut anywhere, and are copied.
   * @throws CodecError when they are not part of a valid snapshot. Then the restore has failed and accepts nothing more
   */
  add(bytes: Uint8Array): void {
    assert(!this.#finished, 'a finished restore accepts nothing more')
    if (this.#failure !== undefined) throw this.#failure
    try {
      this.#blocks.push(bytes)
      for (let block = this.#blocks.next(); block !== undefined; block = this.#blocks.next()) {
        this.#take(block.type, block.reader)
        block.reader.finish()
      }
    } catch (error) {
      if (!(error instanceof CodecError)) throw error
      this.#failure = unreadable(error.message, error)
      throw this.#failure
    }
  }

  /**
   * Replaces the present state with the restored one in a single step.
   * @throws CodecError when the snapshot is incomplete; then nothing has changed
   */
  finish(): void {
    assert(!this.#finished, 'a restore finishes once')
    if (this.#failure !== undefined) throw this.#failure
    if (this.#lastType !== BlockType.end) throw unreadable('it ends early')
    if (this.#blocks.bytesPending > 0) throw unreadable('there are bytes after its end')
    this.#finished = true
    this.#install(this.#state)
    this.#state = emptyLedgerState()
  }

  #take(type: number, reader: ByteReader): void {
    this.#checkOrder(type)
    this.#lastType = type
    switch (type) {
      case BlockType.head:
        this.#takeHead(reader)
        break
      case BlockType.names:
        this.#takeNames(reader)
        break
      case BlockType.finished:
        this.#takeFinished(reader)
        break
      case BlockType.open:
        this.#takeOpen(openTransaction.read(reader))
        break
      case BlockType.noted:
        this.#takeNoted(notedTransaction.read(reader))
        break
      case BlockType.settlement:
        this.#takeSettlement(settlement.read(reader))
        break
      case BlockType.lost:
        this.#takeLost(reader.u53(), reader.u53())
        break
      case BlockType.identity:
        this.#state.identity = logIdentity.read(reader)
        break
      case BlockType.claims:
        this.#takeClaims(reader)
        break
      default:
        this.#takeEnd(reader)
    }
  }

  /** Types ascend, except for the end, which comes last. Head, names and end occur exactly once. */
  #checkOrder(type: number): void {
    const last = this.#lastType
    const once: readonly number[] = [BlockType.end, BlockType.lost, BlockType.identity]
    const again = type === last && type >= BlockType.finished && !once.includes(type)
    const first = type === BlockType.head && last === 0
    const second = type === BlockType.names && last === BlockType.head
    const later = positionOf(type) > positionOf(last) && last >= BlockType.names
    if (!(again || first || second || later)) throw new CodecError(`a block of type ${type} after one of type ${last}`)
  }

  #takeHead(reader: ByteReader): void {
    const version = reader.u8()
    if (version !== SNAPSHOT_VERSION) {
      throw new CodecError(
        `it has format version ${version} and this program reads version ${SNAPSHOT_VERSION}; run the version that wrote it`,
      )
    }
    this.#state.watermarkMs = reader.u53()
    this.#state.committedCount = reader.u53()
    this.#state.abortedCount = reader.u53()
    this.#takeGuard(reader.u53(), reader.u53())
    this.#state.finished.forgetBefore(this.#state.watermarkMs)
  }

  #takeGuard(fromMs: number, beforeMs: number): void {
    if (fromMs > beforeMs || (fromMs === beforeMs && fromMs > 0)) throw new CodecError('an empty guard span')
    if (beforeMs > 0) this.#state.guard = { fromMs, beforeMs }
  }

  #takeLost(fromMs: number, beforeMs: number): void {
    if (fromMs >= beforeMs) throw new CodecError('an empty lost span')
    this.#state.lost = { fromMs, beforeMs }
  }

  #takeClaims(reader: ByteReader): void {
    const { claims } = this.#state
    do {
      const each = claim.read(reader)
      if (each.fromMs >= each.beforeMs || claims.has(each.issuer) || claims.size >= CLAIMS_MAX)
        throw new CodecError('a claim is empty, a duplicate or one too many')
      claims.set(each.issuer, each)
    } while (reader.remaining > 0)
  }

  #takeNames(reader: ByteReader): void {
    const count = reader.u16()
    for (let i = 0; i < count; i++) {
      const name = reader.text()
      if (!this.#state.words.restoreName(name))
        throw new CodecError(`participant name ${i + 1} is too long, a duplicate or one too many`)
    }
  }

  #takeFinished(reader: ByteReader): void {
    if (reader.remaining === 0) throw new CodecError('an empty block of finished transactions')
    while (reader.remaining > 0) this.#takeEntry(reader.buffer, reader.take(ENTRY_BYTES))
  }

  #takeEntry(buffer: Buffer, at: number): void {
    const key = this.#key
    const { words, finished } = this.#state
    key.w0 = buffer.readInt32BE(at)
    key.w1 = buffer.readInt32BE(at + 4)
    key.w2 = buffer.readInt32BE(at + 8)
    key.w3 = buffer.readInt32BE(at + 12)
    const word = buffer.readInt32BE(at + 16)
    if (!key.isTxid) throw new CodecError('a txid that is no UUIDv7')
    if (!words.has(word)) throw new CodecError(`a finished transaction with the unknown outcome ${word}`)
    const isNew = finished.restore(key, word, buffer.readInt32BE(at + 20))
    if (!isNew) throw new CodecError('a finished transaction is a duplicate or older than the watermark')
  }

  #takeOpen(open: OpenTransaction): void {
    const { txid, outcome, branches, findings } = open
    const state = this.#state
    if (state.open.has(txid) || state.finished.get(txid) !== undefined) throw new CodecError(`${txid} is there twice`)
    if (outcome === undefined) state.preparingCount++
    else if (phaseTwoBranches(branches).length > 0) this.#decided++
    else throw new CodecError(`${txid} is decided and has no branch to notify`)
    if (findings.length > 0) state.heuristicCount++
    state.open.set(txid, open)
    this.#sums.addOpen(open)
  }

  #takeNoted(noted: NotedTransaction): void {
    const { txid, outcome, findings } = noted
    const state = this.#state
    if (state.open.has(txid) || state.noted.has(txid)) throw new CodecError(`${txid} is there twice`)
    if (findings.length === 0) throw new CodecError(`${txid} is noted without a finding`)
    const entry = state.finished.get(txid)
    const agree =
      entry === undefined
        ? outcome !== undefined || isBehindWatermark(state, txid)
        : outcome?.kind === state.words.unpack(entry.word).kind
    if (!agree) throw new CodecError(`${txid} is noted with a wrong outcome`)
    state.heuristicCount++
    state.noted.set(txid, noted)
    this.#sums.addNoted(noted)
  }

  #takeSettlement(settlement: Settlement): void {
    const state = this.#state
    const { txid, branch, standing } = settlement
    const isPending = standing === 'ordered' && needsOperator(settlement)
    const repeats = (each: Settlement): boolean =>
      each.txid === txid && each.branch === branch && each.standing === standing
    if (isPending && state.settlements.some((each) => needsOperator(each) && repeats(each)))
      throw new CodecError(`branch ${branch} of ${txid} has two pending overrides`)
    state.settlements = [...state.settlements, settlement]
    state.undecidedSettlements = countUndecided(state.settlements)
  }

  #takeEnd(reader: ByteReader): void {
    const state = this.#state
    if (state.committedCount + state.abortedCount < this.#decided + state.finished.count) {
      throw new CodecError('it counts fewer decisions than it holds')
    }
    const at = reader.take(DIGEST_BYTES)
    const named = reader.buffer.toString('hex', at, at + DIGEST_BYTES)
    const found = digestOfParts(partsOf(state), this.#sums)
    if (named !== found) throw new CodecError(`its digest is ${found} and should be ${named}`)
  }
}

/** The position of this block type among the others. */
function positionOf(type: number): number {
  return type === BlockType.end ? Number.POSITIVE_INFINITY : type
}

function unreadable(why: string, cause?: Error): CodecError {
  return new CodecError(`the snapshot of the ledger can't be read: ${why}`, cause === undefined ? {} : { cause })
}
