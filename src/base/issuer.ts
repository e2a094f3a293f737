import { type Brand, makeTxid, type Txid } from './ids.ts'

/**
 * A random 32-bit number that identifies the creator of a txid: one client, or one gateway. A log decides only the
 * txids that their issuer has claimed in it (P9).
 *
 * ```
 * 019b5a3c-71e0-7c0d-ac0d-5f3a91b7002a
 * |-- time ---| |marker-| |issuer||--|  sequence number
 * ```
 *
 * This is a valid UUIDv7, so every release can read it. Releases before protocol 1.5 fill everything after the time
 * with random bits. The marker distinguishes their txids from these, except for one in 2^26, which is refused and
 * rolled back.
 */
export type IssuerId = Brand<number, 'IssuerId'>

const MARKER = '-7c0d-ac0d-'
const MARKER_AT = 13
const ISSUER_AT = MARKER_AT + MARKER.length

/** How many txids one issuer can create per millisecond. Release 0.4 uses all 16 bits, from a random start. */
export const SEQUENCE_COUNT = 0x100

/** Creates a txid that names its issuer. */
export function issueTxid(unixMs: number, issuer: IssuerId, sequence: number): Txid {
  const random = Buffer.allocUnsafe(10)
  random.writeUInt32BE(0x7c0dac0d, 0)
  random.writeUInt32BE(issuer, 4)
  random.writeUInt16BE(sequence, 8)
  return makeTxid(unixMs, random)
}

/**
 * False for the txids of releases up to 0.4. Their programs get `aborted` from `outcome()` for every transaction without a record,
 * and that must hold across an upgrade. One of those txids in 256 counts as a later one, which is the safe side.
 */
export function needsProofOfAbort(txid: Txid): boolean {
  return issuerOf(txid) !== undefined && Number.parseInt(txid.slice(-4), 16) < SEQUENCE_COUNT
}

/** The issuer of a txid; undefined if it names none. */
export function issuerOf(txid: Txid): IssuerId | undefined {
  if (!txid.startsWith(MARKER, MARKER_AT)) return undefined
  return Number.parseInt(txid.slice(ISSUER_AT, ISSUER_AT + 8), 16) as IssuerId
}
