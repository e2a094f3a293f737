import { currentTransaction, type Transaction } from '../../../src/client/index.ts'
import type { Send } from '../../../src/databases/sql/tables/statement.ts'
import { InboxTable } from '../../../src/workflows/messages/inbox-table.ts'
import type { WaitingMessage } from '../../../src/workflows/messages/message.ts'
import { MessageMarks } from '../../../src/workflows/messages/storage/message-marks.ts'
import { OutboxMeta } from '../../../src/workflows/messages/storage/outbox-meta.ts'
import { OutboxTable } from '../../../src/workflows/messages/storage/outbox-table.ts'
import type { Selection, WaitingRow } from '../../../src/workflows/messages/storage/rows.ts'
import { MISSED_MS } from '../../../src/workflows/sql-tables/index.ts'
import type { SimSession } from '../databases/index.ts'
import type { SimApplication } from '../sql-tables/world.ts'

/**
 * The tables of outbox and inbox in a simulated database, which knows no SQL. Each method does to rows what its
 * statement does.
 */
export function simTables({ concordat, resources }: SimApplication, nowMs: () => number, nextNumber: () => number) {
  const plainly = async <T>(work: (session: SimSession) => Promise<T>): Promise<T> => {
    const tx = currentTransaction()
    return tx === undefined ? concordat.transaction(() => plainly(work)) : work(await tx.enlist(resources[0]))
  }

  type SimSend = Send & { readonly session: SimSession }

  class SimMarks extends MessageMarks {
    override async addTxid(send: Send, ids: readonly string[], txid: string) {
      for (const id of ids) await (send as SimSend).session.insert('key', { key: `txid ${id}`, txid })
    }

    override removeTxids(_: Send, marked: readonly { readonly id: string }[]) {
      return plainly(async (session) => {
        for (const { id } of marked) await session.put('key', `txid ${id}`, undefined)
      })
    }

    override setAside(_: Send, id: string) {
      return plainly((session) => session.put('key', `aside ${id}`, { key: `aside ${id}` }))
    }

    override putBack(_: Send, id: string) {
      return plainly(async (session) => {
        const wasSetAside = (await session.lock('key', `aside ${id}`)) !== undefined
        await session.put('key', `aside ${id}`, undefined)
        return wasSetAside
      })
    }
  }

  class SimMeta extends OutboxMeta {
    /** All simulated processes are one application. */
    override async read(): Promise<undefined> {}
    override async recordFailure(): Promise<void> {}
    override async claim(_: Send, __: string, value: string): Promise<string> {
      return value
    }

    /** The worst case: every session appears to have ended, so live publishers are replaced too. */
    override lease(_: Send, publisher: string) {
      return plainly(async (session) => {
        const row = await session.lock('lease', 1)
        const isFree = row === undefined || row.publisher === publisher || Number(row.seenMs) < nowMs() - MISSED_MS
        if (isFree) await session.put('lease', 1, { key: 1, publisher, seenMs: nowMs() })
        return isFree
      })
    }
  }

  const select = ({ limit, numbers, except = [], isSetAside = false }: Selection): Promise<readonly WaitingRow[]> =>
    plainly(async (session) => {
      const stored = await session.scan('outbox')
      const marks = new Map((await session.scan('key')).map(({ key, txid }) => [key, txid as string | undefined]))
      const hidden = new Set(except.map(({ number, key = number }) => key))
      return stored
        .map((row) => {
          const message = JSON.parse(String(row.message)) as WaitingMessage
          const { id, topic, key } = message
          return { number: Number(row.key), id, topic, key, message, txid: marks.get(`txid ${id}`), isLegacy: false }
        })
        .filter(({ number, key = number }) => (numbers?.includes(number) ?? true) && !hidden.has(key))
        .filter(({ message }) => marks.has(`aside ${message.id}`) === isSetAside)
        .sort((a, b) => a.number - b.number)
        .slice(0, limit)
    })

  class SimOutbox extends OutboxTable {
    override readonly marks = new SimMarks('postgres', 'key')
    override readonly meta = new SimMeta('postgres', 'lease', async () => true)

    override async open(): Promise<void> {}
    override async assertVisible(): Promise<void> {}
    override async removeOrphanedMarks(): Promise<void> {}
    override async removeKeys(): Promise<boolean> {
      return false
    }

    override async sendIn(tx: Transaction): Promise<SimSend> {
      return Object.assign(await super.sendIn(tx), { session: await tx.enlist(resources[0]) })
    }

    override add(_: Send, messages: readonly WaitingMessage[]) {
      return plainly(async (session) => {
        for (const message of messages) {
          if (message.key !== undefined) await session.put('key', message.key, { key: message.key })
          await session.insert('outbox', { key: nextNumber(), message: JSON.stringify(message) })
        }
      })
    }

    override heads(_: Send, selection: Selection) {
      return select(selection)
    }

    override waiting(_: Send, selection: Selection) {
      return select(selection)
    }

    override publishable(_: Send, selection: Selection) {
      return select(selection)
    }

    override async numberOf(_: Send, id: string) {
      const stored = await plainly((session) => session.scan('outbox'))
      return stored.find(({ message }) => JSON.parse(String(message)).id === id)?.key as number | undefined
    }

    override remove(_: Send, rows: readonly { readonly number: number }[]) {
      return plainly(async (session) => {
        for (const { number } of rows) await session.put('outbox', number, undefined)
        return rows.length
      })
    }
  }

  class SimInbox extends InboxTable {
    override async open(): Promise<void> {}

    override add(_: Send, consumer: string, id: string) {
      return plainly(async (session) => {
        const key = `${consumer} ${id}`
        const isNew = (await session.lock('inbox', key)) === undefined
        if (isNew) await session.put('inbox', key, { key })
        return isNew
      })
    }
  }

  return { SimOutbox, SimInbox }
}
