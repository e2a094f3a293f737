import {
  BRANCHES_MAX,
  type BranchId,
  type ClusterId,
  MalformedIdError,
  parseClusterId,
  parseTxid,
  type Txid,
} from '../base/index.ts'

/** The header `concordat-tx` of a call inside a transaction, parsed. */
export interface CallTicket {
  readonly cluster: ClusterId
  readonly txid: Txid
  /** The number that the caller gave to this call. */
  readonly call: number
  /** The branch numbers reserved for the called service and the services that it calls. */
  readonly numbers: readonly BranchId[]
  /** The time left until the transaction's deadline when the call was made. */
  readonly timeoutMs: number
}

/** `j1;cluster;txid;call;numbers;milliseconds`; `numbers` is a set: bit n of 64, in 16 hex digits. */
const TICKET = /^j1;([A-Za-z0-9-]{1,12});([0-9a-f-]{36});(\d{1,7});([0-9a-f]{16});(\d{1,15})$/

/** Formats a ticket as at most 105 plain characters. */
export function formatCallTicket({ cluster, txid, call, numbers, timeoutMs }: CallTicket): string {
  let bits = 0n
  for (const number of numbers) bits |= 1n << BigInt(number)
  const set = bits.toString(16).padStart(BRANCHES_MAX / 4, '0')
  return `j1;${cluster};${txid};${call};${set};${Math.max(0, Math.ceil(timeoutMs))}`
}

/** @throws MalformedIdError unless `text` came from `formatCallTicket` */
export function parseCallTicket(text: string): CallTicket {
  const match = TICKET.exec(text)
  if (match === null) {
    throw new MalformedIdError(
      `${JSON.stringify(text.slice(0, 200))} is not a call ticket; pass on the header exactly as tx.headers() created it`,
    )
  }
  const [, cluster, txid, call, set, timeout] = match as unknown as [string, string, string, string, string, string]
  const bits = BigInt(`0x${set}`)
  const numbers: BranchId[] = []
  for (let number = 0; number < BRANCHES_MAX; number++) {
    if (((bits >> BigInt(number)) & 1n) === 1n) numbers.push(number as BranchId)
  }
  return {
    cluster: parseClusterId(cluster),
    txid: parseTxid(txid),
    call: Number(call),
    numbers,
    timeoutMs: Number(timeout),
  }
}
