import { currentTransaction } from '../../client/index.ts'
import type { SimSession } from '../../sim/databases/index.ts'
import { MISSED_MS, type Send } from '../../tables/index.ts'
import type { SimApplication } from '../../tables/simulated-world.support.ts'
import { InboxTable } from '../inbox.ts'
import type { WaitingMessage } from '../message.ts'
import { OutboxTable } from '../outbox-table.ts'

/** The tables of outbox and inbox in a simulated database, which knows no SQL. Each method does to rows what its statement does. */
export function simTables({ concordat, resources }: SimApplication, nowMs: () => number, nextNumber: () => number) {
  const plainly = async <T>(work: (session: SimSession) => Promise<T>): Promise<T> => {
    const tx = currentTransaction()
    return tx === undefined ? concordat.transaction(() => plainly(work)) : work(await tx.enlist(resources[0]))
  }

  class SimOutbox extends OutboxTable {
    override async open(): Promise<void> {}
    override async removeKeys(): Promise<boolean> {
      return false
    }

    override add(_: Send, messages: readonly WaitingMessage[]) {
      return plainly(async (session) => {
        for (const message of messages) {
          if (message.key !== undefined) await session.put('key', message.key, { key: message.key })
          await session.insert('outbox', { key: nextNumber(), message: JSON.stringify(message) })
        }
      })
    }

    override async waiting(_: Send, limit: number) {
      return (await plainly((session) => session.scan('outbox')))
        .map(({ key, message }) => ({ number: Number(key), message: JSON.parse(String(message)) as WaitingMessage }))
        .sort((a, b) => a.number - b.number)
        .slice(0, limit)
    }

    override remove(_: Send, numbers: readonly number[]) {
      return plainly(async (session) => {
        for (const number of numbers) await session.put('outbox', number, undefined)
        return numbers.length
      })
    }

    /** The worst case: each session seems to have ended, so living publishers are replaced too. */
    override lease(_: Send, publisher: string) {
      return plainly(async (session) => {
        const row = await session.lock('lease', 1)
        const isFree = row === undefined || row.publisher === publisher || Number(row.seenMs) < nowMs() - MISSED_MS
        if (isFree) await session.put('lease', 1, { key: 1, publisher, seenMs: nowMs() })
        return isFree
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
