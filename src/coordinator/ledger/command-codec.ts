import {
  ByteReader,
  type ByteWriter,
  branchIdField,
  CodecError,
  type Field,
  list,
  record,
  text,
  txidField,
  u32,
  variants,
} from '../../base/index.ts'
import type { CommandOf, LedgerCommand } from './commands.ts'
import { abortReason, branches, claimLayout, found, identityLayout, optionalText, ordered, wholeMs } from './fields.ts'

/**
 * One Raft entry carries the commands of one turn:
 *
 * ```
 * entry      u8 version = 1 | u32 count | command × count
 * command    u8 kind, then by kind:
 *   1 prepared            txid | u53 timeoutMs | branches
 *   2 commit              txid | branches
 *   3 commit as prepared  txid                                  (branches undefined)
 *   4 aborted             txid | u8 reason | u8 named? [text participant] | branches
 *   5 completed           u32 count | txid × count
 *   6 heuristic           txid | u8 branch | u8 found
 *   7 watermark           u53 beforeMs
 *   8 guard               u53 beforeMs | text reason              (since 0.2.0)
 *   9 settle              txid | u8 branch | u8 action | text by | text reason | text evidence | u53 atMs   (since 0.2.0)
 *  10 settled             txid | u8 branch | u8 found             (since 0.2.0)
 *  11 acknowledged        txid | text by | text reason | u53 atMs (since 0.2.0)
 *  12 identity            text logId | u53 createdMs | u53 unclaimedBeforeMs   (since protocol 1.5)
 *  13 claim               u32 issuer | u53 fromMs | u53 beforeMs             (since protocol 1.5)
 * ```
 *
 * txid, branches and text are described in fields.ts.
 *
 * Recovery: none. The log's checksums guard the bytes, so an entry that does not decode was written by a newer version
 * or by a bug; the node must stop, because skipping it would make replicas differ.
 */
const VERSION = 1

/** The kind of a commit whose branches `prepared` has named. */
const COMMIT_AS_PREPARED = 3
const commitAsPrepared = record<CommandOf<'commit'>>((read) => ({
  kind: 'commit',
  txid: read(txidField),
  branches: undefined,
}))

const txids = list(u32, txidField)

const command = variants<LedgerCommand>('ledger command', {
  prepared: [
    1,
    (read) => ({ kind: 'prepared', txid: read(txidField), timeoutMs: read(wholeMs), branches: read(branches) }),
  ],
  commit: [
    2,
    (read) => ({
      kind: 'commit',
      txid: read(txidField),
      branches: read(branches as Field<CommandOf<'commit'>['branches']>),
    }),
  ],
  aborted: [
    4,
    (read) => ({
      kind: 'aborted',
      txid: read(txidField),
      reason: read(abortReason),
      participant: read(optionalText),
      branches: read(branches),
    }),
  ],
  completed: [5, (read) => ({ kind: 'completed', txids: read(txids) })],
  heuristic: [
    6,
    (read) => ({ kind: 'heuristic', txid: read(txidField), branch: read(branchIdField), found: read(found) }),
  ],
  watermark: [7, (read) => ({ kind: 'watermark', beforeMs: read(wholeMs) })],
  guard: [8, (read) => ({ kind: 'guard', beforeMs: read(wholeMs), reason: read(text) })],
  settle: [
    9,
    (read) => ({
      kind: 'settle',
      txid: read(txidField),
      branch: read(branchIdField),
      action: read(ordered),
      by: read(text),
      reason: read(text),
      evidence: read(text),
      atMs: read(wholeMs),
    }),
  ],
  settled: [
    10,
    (read) => ({ kind: 'settled', txid: read(txidField), branch: read(branchIdField), found: read(found) }),
  ],
  acknowledged: [
    11,
    (read) => ({
      kind: 'acknowledged',
      txid: read(txidField),
      by: read(text),
      reason: read(text),
      atMs: read(wholeMs),
    }),
  ],
  identity: [12, (read) => ({ kind: 'identity', ...identityLayout(read) })],
  claim: [13, (read) => ({ kind: 'claim', ...claimLayout(read) })],
})

/**
 * Appends the commands as one log entry's payload. The leader, too, must apply what decodeCommands returns for these
 * bytes: a string with a lone surrogate changes when it is read back, and all replicas must see the same.
 * @throws CodecError when a command can't be encoded: a number that is not whole, too many branches, a duplicate
 * branch, a string beyond 65535 bytes. The writer then contains half a command: discard it.
 */
export function encodeCommands(commands: readonly LedgerCommand[], writer: ByteWriter): void {
  writer.u8(VERSION)
  writer.u32(commands.length)
  for (const each of commands) {
    if (each.kind !== 'commit' || each.branches !== undefined) command.write(writer, each)
    else {
      writer.u8(COMMIT_AS_PREPARED)
      commitAsPrepared.write(writer, each)
    }
  }
}

/**
 * Reads what encodeCommands wrote. The commands share no memory with `buffer`.
 *
 * @throws CodecError and nothing else, whatever the bytes are
 */
export function decodeCommands(buffer: Uint8Array): LedgerCommand[] {
  const bytes = Buffer.isBuffer(buffer) ? buffer : Buffer.from(buffer.buffer, buffer.byteOffset, buffer.byteLength)
  const reader = new ByteReader(bytes)
  const version = reader.u8()
  if (version !== VERSION) {
    throw new CodecError(
      `a ledger entry of format version ${version}; this program reads version ${VERSION}. Run the newer version on this node`,
    )
  }
  const count = reader.u32()
  const commands: LedgerCommand[] = []
  // No memory is allocated for the announced count. If it is wrong, the reader reaches the end and throws.
  for (let i = 0; i < count; i++) commands.push(decodeCommand(reader))
  reader.finish()
  return commands
}

function decodeCommand(reader: ByteReader): LedgerCommand {
  if (reader.buffer[reader.offset] !== COMMIT_AS_PREPARED) return command.read(reader)
  reader.u8()
  return commitAsPrepared.read(reader)
}
