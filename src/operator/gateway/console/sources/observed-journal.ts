import { type Clock, RecentMap } from '../../../../base/index.ts'
import type {
  SagaDetails,
  SagaHead,
  SagaQuery,
  StateCount,
  StoredSagas,
  StrandedSagas,
} from '../../../../workflows/saga/index.ts'
import { SharedRead } from './shared-read.ts'

/** The number of different lists and sagas whose results are shared. */
const READS_MAX = 32
/** Ended sagas are most of the table, and their number is never urgent. */
const ENDED_FRESH_MS = 5_000

/** The number of lists, and of sagas, that may be waiting for the database. Each search and page is another query. */
const PENDING_MAX = 16

/** Each kind of work has its own connections, so that slow or blocked reads never keep an operator from a change. */
export type Lanes<T> = Readonly<Record<'scans' | 'details' | 'changes', T>>

/** The sagas of one table, as the console reads them. */
export class ObservedJournal {
  /** Identifies it in links: `<database>/<table>`. */
  readonly key: string
  readonly database: string
  readonly table: string
  readonly stored: StoredSagas
  readonly open: SharedRead<readonly StateCount[]>
  readonly ended: SharedRead<readonly StateCount[]>
  readonly stranded: SharedRead<readonly StrandedSagas[]>
  readonly hasIndex: SharedRead<boolean>
  readonly #lanes: Lanes<StoredSagas>
  readonly #pending = { scans: 0, details: 0 }
  readonly #clock: Clock
  readonly #reads = new RecentMap<string, SharedRead<unknown>>(READS_MAX)

  constructor(database: string, table: string, lanes: Lanes<StoredSagas>, clock: Clock) {
    const { browser } = lanes.scans
    const scan = <T>(read: () => Promise<T>): Promise<T> => lanes.scans.assertVisible().then(read)
    this.key = `${database}/${table}`
    this.database = database
    this.table = table
    this.stored = lanes.changes
    this.#lanes = lanes
    this.open = new SharedRead(clock, () => scan(() => browser.counts(['stuck', 'running', 'waiting', 'turning'])))
    this.ended = new SharedRead(clock, () => scan(() => browser.counts(['done', 'compensated'])), ENDED_FRESH_MS)
    this.stranded = new SharedRead(clock, () => scan(() => lanes.scans.stranded()))
    this.hasIndex = new SharedRead(clock, () => browser.hasIndex())
    this.#clock = clock
  }

  list(query: SagaQuery): SharedRead<readonly SagaHead[]> {
    return this.#shared('scans', query, ({ browser }) => browser.list(query))
  }

  details(name: string, id: string): SharedRead<SagaDetails | undefined> {
    return this.#shared('details', [name, id], ({ browser }) => browser.details(name, id))
  }

  /** Call it after an operator's change, so that the next page shows it. */
  changed(): void {
    this.#reads.clear()
    this.open.forget()
    this.ended.forget()
  }

  #shared<T>(lane: 'scans' | 'details', question: object, read: (sagas: StoredSagas) => Promise<T>): SharedRead<T> {
    const work = async (): Promise<T> => {
      if (this.#pending[lane] >= PENDING_MAX) throw new Error('too many queries of the console are waiting for it')
      this.#pending[lane]++
      const sagas = this.#lanes[lane]
      return sagas
        .assertVisible()
        .then(() => read(sagas))
        .finally(() => this.#pending[lane]--)
    }
    const key = JSON.stringify(question)
    return this.#reads.getOrInsertComputed(key, () => new SharedRead(this.#clock, work)) as SharedRead<T>
  }
}
