import { createHash } from 'node:crypto'
import type { Send } from '../../../databases/sql/index.ts'
import { type ApplicationTables, isDenied } from '../../sql-tables/index.ts'
import { SagaTablesError } from '../errors.ts'
import type { SagaTables } from './tables.ts'

/**
 * A runner continues every saga whose name it knows, so a journal must belong to a single application. Row 2 of the meta table says to
 * which. Its only column is an integer, so it holds a hash of the name.
 */
export class Ownership {
  /** Claims the journal unless it has an owner. It is part of the schema, so only a journal of 0.5.0 is claimed by its first use. */
  readonly claim: string
  readonly #tables: SagaTables
  readonly #name: string
  readonly #hash: number
  #isVerified = false
  /** Whether a caller's transaction has made the claim, which may still be rolled back. */
  #isInDoubt = false

  constructor(tables: SagaTables, name: string) {
    this.#tables = tables
    this.#name = name
    this.#hash = createHash('sha256').update(name).digest().readUInt32BE() >>> 1
    this.claim = tables.insertNew(`${tables.meta} (one, version)`, `VALUES (2, ${this.#hash})`)
  }

  /** Call it before any write. @param caller the caller's transaction @throws SagaTablesError if the journal has another owner */
  async verify(journal: ApplicationTables, caller?: Send): Promise<void> {
    if (this.#isVerified) return
    const { meta, lock } = this.#tables
    const ownerIn = async (send: Send): Promise<unknown> => {
      const read = async (how = '') => (await send(`SELECT version FROM ${meta} WHERE one = 2 ${how}`)).rows[0]?.[0]
      const found = await read()
      if (found !== undefined) return found
      await journal.assertVisible(send)
      this.#isInDoubt ||= caller !== undefined
      const { count } = await send(this.claim).catch((cause: Error) => {
        if (!isDenied(cause)) throw cause
        throw new SagaTablesError(`these sagas have no owner yet. Run this in a migration: ${this.claim}`, { cause })
      })
      return count === 1 ? this.#hash : read(lock)
    }
    if (Number(await (caller === undefined ? journal.runPlain(ownerIn) : ownerIn(caller))) !== this.#hash) {
      throw new SagaTablesError(
        `these sagas belong to an application that is not named "${this.#name}". Give each application its own option table. ` +
          `To rename the owner, stop its processes and run: DELETE FROM ${meta} WHERE one = 2`,
      )
    }
    this.#isVerified ||= caller === undefined || !this.#isInDoubt
  }
}
