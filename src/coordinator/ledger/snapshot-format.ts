import {
  BRANCHES_MAX,
  branchIdField,
  CodecError,
  checked,
  enumField,
  type Field,
  flag,
  list,
  record,
  text,
  txidField,
  u8,
  u53,
} from '../../base/index.ts'
import type { Outcome, Settlement } from '../../protocol/transaction.ts'
import { branchesAreDistinct } from './branches.ts'
import { action, branches, claimLayout, found, foundOrNot, identityLayout, optionalText, wholeMs } from './fields.ts'
import { ABORT_REASONS, COMMITTED, NAME_UNITS_MAX, NAMES_MAX } from './outcome-word.ts'
import type { HeuristicOutcome, NotedTransaction, OpenTransaction } from './state.ts'

/**
 * The ledger in a snapshot: blocks, in this order.
 *
 * ```
 * block      u8 type | u32 length | payload of that length
 *
 *   1 head       once      u8 version = 1 | u53 watermarkMs | u53 committed | u53 aborted | guard: u53 fromMs | u53 beforeMs, 0 for none
 *   2 names      once      u16 count | text × count                       (participants, by the number in outcome words)
 *   3 finished   any       (u32 × 4 txid | u32 outcome word | u32 branch digest) × n, n from 1 to 2730
 *   4 open       each one  txid | u53 timeoutMs | outcome | branches | findings      (in the order of the log)
 *   5 noted      each one  txid | outcome | branches | u32 branch digest | findings
 *   7 settlement each one  txid | u8 branch | u8 action | u8 found, 3 for none yet | u8 standing, 0 for none | u8 acknowledged?
 *                          | text by | text reason | text evidence | u53 atMs     (since 0.2.0; in the order of the log)
 *   8 lost       at most once  u53 fromMs | u53 beforeMs                    (since 0.3.0; left out when no guard was ever lifted)
 *   9 identity   at most once  text logId | u53 createdMs | u53 unclaimedBeforeMs      (since protocol 1.5)
 *  10 claims     any       (u32 issuer | u53 fromMs | u53 beforeMs) × n, n from 1 to 3000   (since protocol 1.5; in the order of eviction)
 *   6 end        once      the digest of the ledger, 8 bytes
 *
 * outcome    u8: 0 none, 1 committed, 2 + n aborted for reason n, then u8 named? [text participant]
 * findings   u8 count | (u8 branch | u8 found) × count                     (no number twice)
 * ```
 *
 * txid, branches and text are described in fields.ts, the outcome word in outcome-word.ts.
 *
 * What can be derived is not written: how many transactions are preparing or wait for an operator, and what the
 * watermark has forgotten. Equal ledgers need not give equal bytes: the finished ones come in the order of a hash
 * table, which depends on the order in which they finished and on how often the table grew. Compare digests instead.
 *
 * Recovery: none. The reader computes the digest of what it read, so bytes that were changed, lost or exchanged are
 * refused as a whole; the store of snapshots keeps the previous one until it has read this one.
 */
export const SNAPSHOT_VERSION = 1

export const BlockType = {
  head: 1,
  names: 2,
  finished: 3,
  open: 4,
  noted: 5,
  end: 6,
  settlement: 7,
  lost: 8,
  identity: 9,
  claims: 10,
} as const
export type BlockType = (typeof BlockType)[keyof typeof BlockType]

/** The bytes of type and length. */
export const BLOCK_HEAD_BYTES = 5
export const DIGEST_BYTES = 8
/** The words of a slot of the outcome table. */
export const ENTRY_BYTES = 24
/** In one block, so that the block fits into a piece. */
export const ENTRIES_MAX = 2730

/** In one block, so that the block fits into a piece. */
export const BLOCK_CLAIMS_MAX = 3000

const TEXT_BYTES_MAX = 2 + 0xffff
/** The bytes of number, flags, participant and evidence. */
const BRANCH_BYTES_MAX = 2 + 2 * TEXT_BYTES_MAX
const OUTCOME_BYTES_MAX = 2 + TEXT_BYTES_MAX
const FINDINGS_BYTES_MAX = 1 + 2 * BRANCHES_MAX
/** A transaction with 64 branches, each with the longest strings: 8.2 MiB. */
const TRANSACTION_BYTES_MAX = 16 + 8 + OUTCOME_BYTES_MAX + 1 + BRANCHES_MAX * BRANCH_BYTES_MAX + FINDINGS_BYTES_MAX
const SETTLEMENT_BYTES_MAX = 16 + 5 + 3 * TEXT_BYTES_MAX + 8
/** A UTF-16 unit needs at most three bytes in UTF-8. */
const NAME_BYTES_MAX = 2 + 3 * NAME_UNITS_MAX

/** The largest payload of each type, by its number. A longer one is refused before memory is allocated for it. */
export const BLOCK_PAYLOAD_BYTES_MAX: readonly number[] = [
  0,
  1 + 5 * 8,
  2 + NAMES_MAX * NAME_BYTES_MAX,
  ENTRIES_MAX * ENTRY_BYTES,
  TRANSACTION_BYTES_MAX,
  TRANSACTION_BYTES_MAX,
  DIGEST_BYTES,
  SETTLEMENT_BYTES_MAX,
  2 * 8,
  2 + 16 + 2 * 8,
  BLOCK_CLAIMS_MAX * (4 + 2 * 8),
]

const NO_OUTCOME = 0
const COMMITTED_BYTE = 1
const ABORTED_BYTE = 2

const outcome: Field<Outcome | undefined> = {
  write: (writer, value) => {
    if (value?.kind !== 'aborted') return writer.u8(value === undefined ? NO_OUTCOME : COMMITTED_BYTE)
    writer.u8(ABORTED_BYTE + ABORT_REASONS.indexOf(value.reason))
    optionalText.write(writer, value.participant)
  },
  read: (reader) => {
    const byte = reader.u8()
    if (byte === NO_OUTCOME) return undefined
    if (byte === COMMITTED_BYTE) return COMMITTED
    const reason = ABORT_REASONS[byte - ABORTED_BYTE]
    if (reason === undefined) throw new CodecError(`outcome ${byte} is unknown`)
    return { kind: 'aborted', reason, participant: optionalText.read(reader) }
  },
}

const findings = checked(
  list(
    u8,
    record<HeuristicOutcome>((read) => ({ branch: read(branchIdField), found: read(found) })),
  ),
  (all) => {
    if (!branchesAreDistinct(all)) throw new CodecError('a branch has two findings')
  },
)

/** A signed 32-bit integer. */
const digest: Field<number> = {
  write: (writer, value) => writer.u32(value >>> 0),
  read: (reader) => reader.u32() | 0,
}

const standing = enumField(
  [undefined, 'ordered', 'asDecided', 'against', 'undecided', 'unclear'] satisfies Settlement['standing'][],
  'standing',
)

export const openTransaction = record<OpenTransaction>((read) => ({
  txid: read(txidField),
  timeoutMs: read(u53),
  outcome: read(outcome),
  branches: read(branches),
  findings: read(findings),
}))

export const notedTransaction = record<NotedTransaction>((read) => ({
  txid: read(txidField),
  outcome: read(outcome),
  branches: read(branches),
  branchDigest: read(digest),
  findings: read(findings),
}))

export const logIdentity = record(identityLayout)

export const claim = record(claimLayout)

export const settlement = record<Settlement>((read) => ({
  txid: read(txidField),
  branch: read(branchIdField),
  action: read(action),
  found: read(foundOrNot),
  standing: read(standing),
  acknowledged: read(flag),
  by: read(text),
  reason: read(text),
  evidence: read(text),
  atMs: read(wholeMs),
}))
