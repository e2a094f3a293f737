import type { Send } from '../../databases/sql/index.ts'
import { MessageTablesError } from './errors.ts'
import type { OutboxSettings } from './outbox-options.ts'
import type { OutboxTable } from './storage/outbox-table.ts'

/**
 * A publisher delivers every message in its table to its own broker, whichever process sent it, so a table must belong
 * to a single application. The option `name` enforces that.
 */
export class Ownership {
  readonly #table: OutboxTable
  readonly #settings: OutboxSettings

  constructor(table: OutboxTable, settings: OutboxSettings) {
    this.#table = table
    this.#settings = settings
  }

  /** Called before publishing. @throws MessageTablesError if the tables belong to an outbox with another name */
  async claim(): Promise<void> {
    this.#refuseOther(await this.#table.runPlain((send) => this.#table.meta.claim(send, 'owner', this.#settings.name)))
  }

  /** Called before sending. @throws MessageTablesError if the tables belong to an outbox with another name */
  async verify(send: Send): Promise<void> {
    this.#refuseOther(await this.#table.meta.read(send, 'owner'))
  }

  #refuseOther(owner: string | undefined): void {
    const { table, name } = this.#settings
    if (owner === undefined || owner === name) return
    throw new MessageTablesError(
      `${table} belongs to the outbox named "${owner}", so "${name}" can't use it; give each name its own table`,
    )
  }
}
