import type { CrashedSaga, Saga } from '../../../src/workflows/saga/index.ts'
import { type Effect, type Plan, problemsOf } from './generated-plan.ts'
import { type EffectRow, GeneratedSagas } from './generated-sagas.ts'

/** A database over the driver `pg`. */
interface Database {
  query(text: string, values?: unknown[]): Promise<{ readonly rows: readonly Record<string, unknown>[] }>
}

/** Real databases in which generated sagas have their effects, so that a test can see each of them. */
export class GeneratedWorld {
  readonly #databases: readonly Database[]
  readonly run: GeneratedSagas['run']

  /** @param databases the first one has the sagas' tables */
  constructor(databases: readonly [Database, ...Database[]]) {
    this.#databases = databases
    const [bank] = databases
    this.run = new GeneratedSagas({
      add: (_saga: Saga, place: number, { at, saga, step, what }: EffectRow) =>
        databases[place]!.query('INSERT INTO effects VALUES ($1, $2, $3, $4)', [at, saga, step, what]),
      pay: (_saga, key) => bank.query('INSERT INTO payments VALUES ($1) ON CONFLICT DO NOTHING', [key]),
      refund: (_saga, key) => bank.query('DELETE FROM payments WHERE key = $1', [key]),
    }).run
  }

  async create(): Promise<void> {
    for (const database of this.#databases) {
      await database.query('CREATE TABLE effects (at integer PRIMARY KEY, saga text, step text, what text)')
      await database.query('CREATE INDEX ON effects (saga)')
      await database.query('CREATE TABLE payments (key text PRIMARY KEY)')
      await database.query("CREATE INDEX ON payments (split_part(key, '/', 2))")
    }
  }

  /** The invariants that an ended saga violates. */
  async problems(plan: Plan, { id, end }: Pick<CrashedSaga, 'id' | 'end'>): Promise<readonly string[]> {
    const found = this.#databases.map(async (database, place) => {
      const { rows } = await database.query('SELECT at, step, what FROM effects WHERE saga = $1', [id])
      return rows.map((row) => ({ ...row, place }) as unknown as Effect & { readonly at: number })
    })
    const effects = (await Promise.all(found)).flat().sort((a, b) => a.at - b.at)
    const { rows } = await this.#databases[0]!.query("SELECT key FROM payments WHERE split_part(key, '/', 2) = $1", [
      id,
    ])
    return problemsOf(plan, end, effects, new Set(rows.map(({ key }) => String(key).replace(/^.*\//, ''))))
  }
}
