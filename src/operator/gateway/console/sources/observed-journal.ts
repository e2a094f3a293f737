import { type Clock, RecentMap } from '../../../../base/index.ts'
import type { SagaDetails, SagaHead, SagaQuery, StateCount, StoredSagas } from '../../../../workflows/saga/index.ts'
import { SharedRead } from './shared-read.ts'

/** The number of different lists and sagas whose results are shared. */
const READS_MAX = 32
/** Ended sagas are most of the table, and their number is never urgent. */
const ENDED_FRESH_MS = 5_000

/** The sagas of one table, as the console reads them. */
export class ObservedJournal {
  /** Identifies it in links: `<database>/<table>`. */
  readonly key: string
  readonly database: string
  readonly table: string
  readonly stored: StoredSagas
  readonly open: SharedRead<readonly StateCount[]>
  readonly ended: SharedRead<readonly StateCount[]>
  readonly hasIndex: SharedRead<boolean>
  readonly #clock: Clock
  readonly #reads = new RecentMap<string, SharedRead<unknown>>(READS_MAX)

  constructor(database: string, table: string, stored: StoredSagas, clock: Clock) {
    const { browser } = stored
    this.key = `${database}/${table}`
    this.database = database
    this.table = table
    this.stored = stored
    this.open = new SharedRead(clock, () => browser.counts(['stuck', 'running', 'waiting', 'turning']))
    this.ended = new SharedRead(clock, () => browser.counts(['done', 'compensated']), ENDED_FRESH_MS)
    this.hasIndex = new SharedRead(clock, () => browser.hasIndex())
    this.#clock = clock
  }

  list(query: SagaQuery): Promise<readonly SagaHead[] | Error> {
    return this.#shared(query, () => this.stored.browser.list(query))
  }

  details(name: string, id: string): Promise<SagaDetails | undefined | Error> {
    return this.#shared([name, id], () => this.stored.browser.details(name, id))
  }

  /** Call it after an operator's change, so that the next page shows it. */
  changed(): void {
    this.#reads.clear()
    this.open.forget()
    this.ended.forget()
  }

  #shared<T>(question: object, work: () => Promise<T>): Promise<T | Error> {
    const key = JSON.stringify(question)
    if (!this.#reads.has(key)) this.#reads.set(key, new SharedRead(this.#clock, work))
    return (this.#reads.get(key) as SharedRead<T>).get()
  }
}
