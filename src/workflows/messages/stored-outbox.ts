import { quoted } from '../../databases/sql/index.ts'
import type { UrlDatabase } from '../sql-tables/index.ts'
import { describePublisher, sentAtMs } from './ids.ts'
import type { WaitingMessage } from './message.ts'
import { SILENT_MS } from './missing-publisher.ts'
import { OutboxTable } from './storage/outbox-table.ts'
import type { WaitingRow } from './storage/rows.ts'

export interface StoredMessage extends WaitingMessage {
  readonly sentAtMs: number | undefined
  /** The sending transaction, if it has other branches. The message waits until they have committed. */
  readonly txid: string | undefined
}

/** The state of one outbox, as its tables show it. */
export interface OutboxStatus {
  /** Without the messages that are set aside. */
  readonly pendingCount: number
  readonly setAsideCount: number
  /** The oldest of each kind. */
  readonly pending: readonly StoredMessage[]
  readonly setAside: readonly StoredMessage[]
  /** The process that published last, unless it has closed. It renews its lease only while messages are pending. */
  readonly publisher: { readonly name: string; readonly isActive: boolean } | undefined
  readonly lastError: { readonly message: string; readonly attempts: number; readonly atMs: number } | undefined
  /** The message of `lastError` while it is pending, and the number of later messages with its key. */
  readonly blocking: { readonly message: StoredMessage; readonly behind: number } | undefined
}

export type OutboxState = 'empty' | 'publishing' | 'behind' | 'failing' | 'noPublisher'

const LISTED_MAX = 10
/** An idle publisher has no lease, and finds a new message within half a second. */
const PICKED_UP_MS = 5_000
const BEHIND_MS = 60_000

export function outboxState({ pending: [oldest], publisher, blocking }: OutboxStatus, nowMs: number): OutboxState {
  if (oldest === undefined) return 'empty'
  const ageMs = oldest.sentAtMs === undefined ? undefined : nowMs - oldest.sentAtMs
  if (publisher?.isActive !== true && (ageMs ?? PICKED_UP_MS) >= PICKED_UP_MS) return 'noPublisher'
  if (blocking !== undefined) return 'failing'
  return (ageMs ?? 0) >= BEHIND_MS ? 'behind' : 'publishing'
}

/** Reads an outbox without the application, for the console and `doctor`. It changes nothing and takes no locks. */
export class StoredOutbox {
  readonly #database: UrlDatabase
  readonly #table: OutboxTable
  readonly #name: string

  constructor(database: UrlDatabase, table: string) {
    const { kind, pool } = database
    this.#database = database
    this.#table = new OutboxTable({} as never, { kind, pool } as never, table)
    this.#name = quoted(kind, table)
  }

  async status(): Promise<OutboxStatus> {
    const [table, { send }] = [this.#table, this.#database]
    await table.assertVisible(send)
    const { nowMs, lease, failure } = await table.meta.status(send)
    const { pending: pendingCount, setAside: setAsideCount } = await table.count(send)
    const setAside = setAsideCount === 0 ? [] : await table.waiting(send, { limit: LISTED_MAX, isSetAside: true })
    const [failed] = failure === undefined ? [] : await table.waiting(send, { limit: 1, numbers: [failure.number] })
    return {
      pendingCount,
      setAsideCount,
      pending: (await table.waiting(send, { limit: LISTED_MAX })).map(toStored),
      setAside: setAside.map(toStored),
      publisher: lease && { name: describePublisher(lease.publisher), isActive: lease.untilMs > nowMs - SILENT_MS },
      lastError: failure && { message: failure.error, attempts: failure.attempts, atMs: failure.atMs },
      blocking: failed?.id === failure?.id && failed !== undefined ? await this.#blockedBy(failed) : undefined,
    }
  }

  async #blockedBy(row: WaitingRow): Promise<OutboxStatus['blocking']> {
    if (row.key === undefined) return { message: toStored(row), behind: 0 }
    const text = `SELECT count(*) FROM ${this.#name} later WHERE later.number > ${row.number} AND message_key = ?`
    const { rows } = await this.#database.send(text, row.key)
    return { message: toStored(row), behind: Number(rows[0]![0]) }
  }
}

function toStored({ message, txid }: WaitingRow): StoredMessage {
  return { ...message, sentAtMs: sentAtMs(message.id), txid }
}
