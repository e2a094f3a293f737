import { createHash } from 'node:crypto'
import { TXID_PATTERN, type Txid } from '../../../base/index.ts'

/** What a process says about one of its waiting transactions, on one server. Session ids never leave their server. */
export interface Announcement {
  readonly txid: Txid
  /** Its sessions on this server that run no statement. */
  readonly idle: readonly number[]
  /** Those whose statement waits. */
  readonly waiting: readonly number[]
  /** The digests of the names of the databases through which a reader can follow its waits. */
  readonly waitsIn: readonly number[]
  /** If it waits for a session of a pool: the digests of the txids of which one must end first. */
  readonly holders: readonly number[]
}

/**
 * In 32-bit words. A change of this layout needs another `FORMAT`, so that the replicas of a rolling deploy ignore each other.
 *
 * ```
 * notice:        FORMAT | number of words | serial | announcement …
 * announcement:  txid (4) | idle | waiting | waitsIn | holders          each list: its length | its elements
 * ```
 */
export interface Notice {
  /** A process composes a notice after its previous one has disappeared, and gives it a greater number. */
  readonly serial: number
  readonly announcements: readonly Announcement[]
}

const FORMAT = 0x63_64_74_01
const HEADER_WORDS = 3
/** About 200 transactions. Further ones are left out. */
const WORDS_MAX = 2_048

export function digestOf(text: string): number {
  return createHash('sha256').update(text).digest().readUInt32BE()
}

export function encodeNotice({ serial, announcements }: Notice): readonly number[] {
  const body: number[] = []
  for (const words of announcements.map(wordsOf)) {
    if (HEADER_WORDS + body.length + words.length <= WORDS_MAX) body.push(...words)
  }
  return [FORMAT, HEADER_WORDS + body.length, serial >>> 0, ...body]
}

export function wordsOf({ txid, idle, waiting, waitsIn, holders }: Announcement): readonly number[] {
  const id = Array.from(txid.replaceAll('-', '').matchAll(/.{8}/g), ([hex]) => Number.parseInt(hex, 16))
  return [...id, ...[idle, waiting, waitsIn, holders].flatMap((list) => [list.length, ...list])]
}

/** @returns undefined unless the words are a whole notice */
export function decodeNotice(words: readonly number[]): Notice | undefined {
  const [format, length, serial] = words
  if (format !== FORMAT || length !== words.length || serial === undefined) return undefined
  if (words.some((word) => word !== word >>> 0)) return undefined
  let at = HEADER_WORDS
  const take = (count: number): readonly number[] => {
    at += count
    return words.slice(at - count, at)
  }
  const list = (): readonly number[] => take(take(1)[0] ?? 0)
  const announcements: Announcement[] = []
  while (at < words.length) {
    const hex = take(4).map((word) => word.toString(16).padStart(8, '0'))
    const txid = hex.join('').replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-') as Txid
    if (!TXID_PATTERN.test(txid)) return undefined
    announcements.push({ txid, idle: list(), waiting: list(), waitsIn: list(), holders: list() })
  }
  return at === words.length ? { serial, announcements } : undefined
}
