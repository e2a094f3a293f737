import {
  type OutboxState,
  type OutboxStatus,
  outboxState,
  type StoredMessage,
} from '../../../../workflows/messages/index.ts'
import type { FoundTables, Unread } from '../sources/application-databases.ts'
import { type Aged, oldestOf } from './aged.ts'
import { errorOf } from './format.ts'
import { type Payload, payloadOf } from './saga.ts'

export interface ShownMessage extends Pick<StoredMessage, 'id' | 'topic' | 'sentAtMs' | 'txid'> {
  /** Keys often name a customer, so they count as payload. */
  readonly key: string | undefined
  readonly body: Payload | undefined
  readonly headers: Payload | undefined
}

export interface ShownOutbox extends Pick<OutboxStatus, 'pendingCount' | 'setAsideCount' | 'publisher' | 'lastError'> {
  readonly database: string
  readonly table: string
  readonly state: OutboxState
  readonly blocking: { readonly message: ShownMessage; readonly behind: number } | undefined
  readonly pending: readonly ShownMessage[]
  readonly setAside: readonly ShownMessage[]
}

export interface MessagesView extends Aged {
  readonly kind: 'messages'
  /** The databases that were searched for outboxes. */
  readonly databases: readonly string[]
  readonly unread: readonly Unread[]
  readonly outboxes: readonly ShownOutbox[]
}

const CHARACTERS_MAX = 2_000

export async function messagesView(
  { outboxes, unread }: FoundTables,
  databases: readonly string[],
  { nowMs, showsPayloads }: { readonly nowMs: number; readonly showsPayloads: boolean },
): Promise<MessagesView> {
  const errors = new Map(unread.map(({ name, error }) => [name, error]))
  const show = (message: StoredMessage): ShownMessage => shownMessage(message, showsPayloads)
  const reading = outboxes.map(async ({ database, table, status }): Promise<readonly ShownOutbox[]> => {
    const found = await status.get()
    if (found instanceof Error) {
      errors.set(database, found.message)
      return []
    }
    const { pendingCount, setAsideCount, publisher, lastError, blocking } = found
    return [
      {
        ...{ database, table, pendingCount, setAsideCount, publisher },
        lastError: lastError && { ...lastError, message: errorOf(lastError.message, showsPayloads) },
        state: outboxState(found, nowMs),
        blocking: blocking && { message: show(blocking.message), behind: blocking.behind },
        pending: found.pending.map(show),
        setAside: found.setAside.map(show),
      },
    ]
  })
  const shown = (await Promise.all(reading)).flat()
  return {
    kind: 'messages',
    ...oldestOf(outboxes.map(({ status }) => status)),
    databases,
    unread: [...errors].map(([name, error]) => ({ name, error })),
    outboxes: shown,
  }
}

function shownMessage(
  { id, topic, sentAtMs, txid, key, body, headers }: StoredMessage,
  showsPayloads: boolean,
): ShownMessage {
  const payload = (json: string) =>
    payloadOf({ json: json.slice(0, CHARACTERS_MAX), isCut: json.length > CHARACTERS_MAX }, showsPayloads)
  return {
    ...{ id, topic, sentAtMs, txid },
    key: showsPayloads ? key : undefined,
    body: payload(body),
    headers: Object.keys(headers).length === 0 ? undefined : payload(JSON.stringify(headers)),
  }
}
