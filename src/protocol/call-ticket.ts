import { createHmac, timingSafeEqual } from 'node:crypto'
import { BRANCHES_MAX, type BranchId, type ClusterId, TXID_PATTERN, type Txid } from '../base/index.ts'

/** The header `concordat-tx` of a call inside a transaction, parsed. */
export interface CallTicket extends Callers {
  readonly txid: Txid
  /** The number that the caller gave to this call. */
  readonly call: number
  /** The slots reserved for the called service and the services that it calls. */
  readonly numbers: readonly BranchId[]
  /** The time left until the transaction's deadline when the call was made. */
  readonly timeoutMs: number
  /** That deadline by the caller's wall clock. */
  readonly expiresMs: number
  /** The services in which the transaction has written, or with a fleet their databases. A call could not see those writes. */
  readonly written: readonly string[]
}

/** What all tickets of a transaction share. */
export interface Callers {
  readonly cluster: ClusterId
  /** Undefined with a fleet, whose coordinators end the branches of calls. */
  readonly recovery: CallerRecovery | undefined
}

/** How an application with a deciding database finds the branches of its calls. */
export interface CallerRecovery {
  /** The cluster id in their gids. No other application has it. */
  readonly cluster: ClusterId
  /** The services that it can recover. */
  readonly services: readonly string[]
  /** Those that it knows, but whose endpoints have never answered. */
  readonly unreached: readonly string[]
}

/** Enough for `SERVICES_MAX` services with the longest names, and below the limits of common proxies. */
const TICKET_CHARACTERS_MAX = 8_000
export const SERVICES_MAX = 50
/** Limit of the gids in one request to a service's endpoint `ended`, so that it fits in a body. */
export const SERVICE_ASKED_MAX = 200

/** `j2;cluster;txid;call;slots;timeoutMs;expiresMs;written;recovery's cluster;services;unreached;signature`. `slots` has bit n for slot n. */
const TICKET =
  /^(j2;([A-Za-z0-9-]{1,12});([0-9a-f-]{36});(\d{1,7});([0-9a-f]{16});(\d{1,15});(\d{1,15});([\w.,-]*);([A-Za-z0-9-]{0,12});([\w.,-]*);([\w.,-]*));([\w-]{43})$/

export function formatCallTicket(ticket: CallTicket, secret: string): string {
  const { cluster, txid, call, numbers, timeoutMs, expiresMs, written, recovery } = ticket
  const slots = numbers.reduce((bits, number) => bits | (1n << BigInt(number)), 0n)
  const times = [timeoutMs, expiresMs].map((ms) => Math.max(0, Math.ceil(ms)))
  const head = ['j2', cluster, txid, call, slots.toString(16).padStart(BRANCHES_MAX / 4, '0'), ...times, written]
  const text = [...head, recovery?.cluster, recovery?.services, recovery?.unreached].join(';')
  return `${text};${signatureOf(text, secret)}`
}

/** A ticket that has arrived. Unless it is signed, it serves only to address a refusal. */
export interface ReadTicket extends CallTicket {
  readonly isSigned: boolean
}

export function readCallTicket(header: string, secrets: readonly string[]): ReadTicket | 'malformed' {
  const match = header.length > TICKET_CHARACTERS_MAX ? null : TICKET.exec(header)
  if (match === null || !TXID_PATTERN.test(match[3]!)) return 'malformed'
  const [, text, cluster, txid, call, slots, timeout, expires, written, own, services, unreached, signature] = match
  const isSigner = (secret: string): boolean =>
    timingSafeEqual(Buffer.from(signature!), Buffer.from(signatureOf(text!, secret)))
  const bits = BigInt(`0x${slots}`)
  const all = Array.from({ length: BRANCHES_MAX }, (_, number) => number as BranchId)
  const recovery = { cluster: own as ClusterId, services: namesIn(services), unreached: namesIn(unreached) }
  return {
    isSigned: secrets.some(isSigner),
    cluster: cluster as ClusterId,
    txid: txid as Txid,
    call: Number(call),
    numbers: all.filter((number) => ((bits >> BigInt(number)) & 1n) === 1n),
    timeoutMs: Number(timeout),
    expiresMs: Number(expires),
    written: namesIn(written),
    recovery: own === '' ? undefined : recovery,
  }
}

/** The prefix keeps it from being the signature of a request or a vote, which the same secret signs. */
function signatureOf(text: string, secret: string): string {
  return createHmac('sha256', secret).update(`ticket.${text}`).digest('base64url')
}

function namesIn(list = ''): readonly string[] {
  return list === '' ? [] : list.split(',')
}
