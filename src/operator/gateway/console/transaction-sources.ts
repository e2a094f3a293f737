import { type Clock, listSome, type Txid, toError } from '../../../base/index.ts'
import { DEFAULT_DECISION_TABLE } from '../../../client/index.ts'
import { Deployment, type DeploymentOptions, isMongodbUrl, type NamedUrl } from '../../direct-databases/index.ts'
import { oldestOf } from './model/aged.ts'
import {
  decidingInDoubt,
  decidingSummary,
  decidingTransaction,
  decidingTransactions,
  NO_DECISION_TABLE,
  NO_TRANSACTIONS,
} from './model/deciding-pages.ts'
import {
  fleetSummary,
  fleetView,
  inDoubtView,
  overridesView,
  transactionsView,
  transactionView,
} from './model/fleet-pages.ts'
import type {
  FleetView,
  InDoubtView,
  OverridesView,
  TransactionSummary,
  TransactionsView,
  TransactionView,
} from './model/pages.ts'
import type { ApplicationDatabases } from './sources/application-databases.ts'
import { DecidingObserver } from './sources/deciding-observer.ts'
import type { FleetObserver } from './sources/fleet-observer.ts'

/** Where the pages about transactions get their data: from a fleet, or from a deciding database. */
export interface TransactionSource {
  /** @param range of the charts */
  summary(range: string | null): Promise<TransactionSummary>
  list(question: Pick<TransactionsView, 'show' | 'filter'>): Promise<TransactionsView>
  /** @param showsSessions whether the caller may see whose sessions a branch blocks */
  transaction(txid: Txid, showsSessions: boolean): Promise<TransactionView>
  inDoubt(showsSessions: boolean): Promise<InDoubtView>
  readonly fleet?: { nodes(): Promise<FleetView>; overrides(): Promise<OverridesView> }
}

export function fleetSource(observer: FleetObserver): TransactionSource {
  return {
    summary: async (range) => fleetSummary(await observer.observe(), observer.history, range),
    list: async (question) => {
      const answers = await observer.recent({ kind: question.show, ...question.filter })
      return transactionsView(question, answers, await observer.observe())
    },
    transaction: async (txid, showsSessions) => {
      const [seen, answer] = await Promise.all([observer.observe(), observer.transaction(txid)])
      return transactionView(txid, answer, seen, showsSessions, observer.listed(txid))
    },
    inDoubt: async (showsSessions) => inDoubtView(await observer.observe(), showsSessions),
    fleet: {
      nodes: async () => fleetView(await observer.observe(), observer.history),
      overrides: async () => overridesView(await observer.overrides()),
    },
  }
}

/** If none of `urls` is deciding, the only one with a decision table is. */
export type DecidingSourceOptions = Pick<
  DeploymentOptions,
  'urls' | 'tenants' | 'table' | 'witness' | 'synchronousFailover'
>

const ANSWER_MS_MAX = 3_000

/** Finds the decision tables in `databases`, also if they are created later. */
export class DecidingSource implements TransactionSource {
  readonly #databases: ApplicationDatabases
  readonly #options: DecidingSourceOptions
  readonly #clock: Clock
  #opened: Opened | undefined

  constructor(databases: ApplicationDatabases, options: DecidingSourceOptions, clock: Clock) {
    this.#databases = databases
    this.#options = options
    this.#clock = clock
  }

  async summary(range: string | null): Promise<TransactionSummary> {
    const found = await this.#find()
    if (found instanceof Error) return { ...NO_TRANSACTIONS, limits: found.message }
    const [survey, commits] = await Promise.all([found.inDoubt.get(), found.commits.get(500)])
    const summary = decidingSummary(found.name, survey, commits, found.oldest, { range, nowMs: this.#clock.wallMs() })
    return { ...summary, ...oldestOf([found.inDoubt, found.commits]) }
  }

  async list({ show }: Pick<TransactionsView, 'show'>): Promise<TransactionsView> {
    const found = await this.#find()
    if (found instanceof Error) return decidingTransactions('', show, found)
    const read = show === 'slow' ? undefined : found[show]
    return { ...decidingTransactions(found.name, show, await read?.get()), staleSinceMs: read?.staleSinceMs }
  }

  async transaction(txid: Txid, showsSessions: boolean): Promise<TransactionView> {
    const found = await this.#find()
    const stored = found instanceof Error ? found : await found.transaction(txid)
    return decidingTransaction(found instanceof Error ? '' : found.name, txid, stored, {
      nowMs: this.#clock.wallMs(),
      showsSessions,
    })
  }

  async inDoubt(showsSessions: boolean): Promise<InDoubtView> {
    const found = await this.#find()
    if (found instanceof Error) return decidingInDoubt(found, showsSessions)
    return { ...decidingInDoubt(await found.inDoubt.get(), showsSessions), staleSinceMs: found.inDoubt.staleSinceMs }
  }

  /** Opens a MongoDB now, so that a missing driver or a wrong URL ends the command. @throws DriverMissingError, ConfigError */
  async open(): Promise<void> {
    const found = this.#mongodb && (await this.#find())
    if (found instanceof Error) throw found
  }

  async close(): Promise<void> {
    await closeObserver(this.#opened?.observer)
  }

  /** It can only be the deciding database. */
  get #mongodb(): NamedUrl | undefined {
    return this.#options.urls.find(({ url }) => isMongodbUrl(url))
  }

  async #find(): Promise<DecidingObserver | Error> {
    const found = await this.#findTable()
    if (found instanceof Error) return found
    const before = this.#opened
    if (before?.found.table === found.table && before.found.deciding[0] === found.deciding[0]) return before.observer
    void closeObserver(before?.observer)
    this.#opened = { found, observer: this.#open(found).catch(toError) }
    return this.#opened.observer
  }

  /** With the wrong table, every branch would look like another application's. So this does not guess among several. */
  async #findTable(): Promise<DecisionTables | Error> {
    const { urls, table } = this.#options
    const deciding = urls.filter(({ isDeciding }) => isDeciding).map(({ name }) => name)
    const given = { deciding, table: table ?? DEFAULT_DECISION_TABLE }
    if (this.#mongodb !== undefined) return { ...given, deciding: [this.#mongodb.name] }
    const mayDecide = (name: string): boolean => deciding.length === 0 || deciding.includes(name)
    const { decisionTables, unread } = await this.#databases.find()
    const candidates = decisionTables.filter(
      (each) => mayDecide(each.database) && (table === undefined || isNamed(each.table, table)),
    )
    const [first] = candidates
    if (candidates.some((each) => (deciding.length === 0 ? each !== first : each.table !== first!.table))) {
      const found = listSome(candidates.map((each) => `${each.table} in ${each.database}`))
      return new Error(
        `There are several decision tables (${found}). Name the application’s with --decide-in and --table.`,
      )
    }
    if (first !== undefined)
      return { deciding: deciding.length === 0 ? [first.database] : deciding, table: first.table }
    if (this.#opened !== undefined) return this.#opened.found
    const missing = unread.find(({ name }) => mayDecide(name))
    if (missing !== undefined) return new Error(`Transactions are not shown while ${missing.name} can’t be read.`)
    // The catalog hides a table from a user without privileges. The branches that wait for it must still be shown.
    return deciding.length > 0 && (urls.length > 1 || this.#options.tenants) ? given : new Error(NO_DECISION_TABLE)
  }

  async #open({ deciding, table }: DecisionTables): Promise<DecidingObserver> {
    const { tenants, witness, synchronousFailover } = this.#options
    const urls = this.#options.urls.map((each) => ({ ...each, isDeciding: deciding.includes(each.name) }))
    const deployment = await Deployment.open({
      urls,
      tenants,
      table,
      witness,
      synchronousFailover,
      waitMs: ANSWER_MS_MAX,
    })
    return new DecidingObserver(deployment, (name) => this.#databases.connectionTo(name), this.#clock)
  }
}

interface DecisionTables {
  /** The names of their databases. */
  readonly deciding: readonly string[]
  readonly table: string
}

interface Opened {
  readonly found: DecisionTables
  readonly observer: Promise<DecidingObserver | Error>
}

async function closeObserver(opening: Opened['observer'] | undefined): Promise<void> {
  const observer = await opening
  if (observer instanceof DecidingObserver) await observer.close()
}

/** A table in the default schema is found without it, but may be given with it. */
function isNamed(found: string, given: string): boolean {
  return found === given || found === given.split('.')[1]
}
