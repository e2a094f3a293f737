import { sleep, systemClock, toError, withinTime } from '../../base/index.ts'
import {
  CALL_MS_MAX,
  type CommitRow,
  type DecidingSession,
  type DecisionStore,
  type DecisionStoreOptions,
  type DecisionTables,
  DecisionTablesError,
  detached,
  type InsertResult,
} from '../sql/index.ts'
import { type CollectionNames, DecisionCollections, META_ID, namesOf, VERSION } from './decision-collections.ts'
import {
  CODES,
  codeOf,
  commandIn,
  commandsOf,
  type Document,
  firstBatchOf,
  hasLabel,
  type MongoClientShape,
  TRANSACTION,
} from './driver.ts'
import { assertReplicaSet, explainAccess, hello } from './server.ts'

/** MongoDB reports a conflict at once, where a SQL database would wait for the lock. */
const ATTEMPTS = 10
const RETRY_MS = 20

/** A `DecisionStore` in three collections of a replica set. */
export class MongodbDecisionStore implements DecisionStore {
  readonly #resource: string
  readonly #client: MongoClientShape
  readonly #names: CollectionNames
  readonly #mayCreate: boolean
  readonly #ifMissing: string | undefined
  #isOpen = false

  constructor(resource: string, client: MongoClientShape, { table, create, ifMissing }: DecisionStoreOptions) {
    this.#resource = resource
    this.#client = client
    this.#names = namesOf(table, client)
    this.#mayCreate = create
    this.#ifMissing = ifMissing
  }

  /** For `mongosh`. */
  get schema(): string {
    const database = JSON.stringify(this.#names.database)
    return this.#creation.map((each) => `db.getSiblingDB(${database}).runCommand(${JSON.stringify(each)});\n`).join('')
  }

  async transact<T>(work: (tables: DecisionTables) => Promise<T>): Promise<T> {
    const running = detached(() => this.#repeat(work))
    try {
      return await withinTime(systemClock, CALL_MS_MAX, running)
    } catch (cause) {
      if (cause instanceof DecisionTablesError) this.#isOpen = false
      if (codeOf(cause) !== CODES.unauthorized) throw explainAccess(this.#resource, cause)
      const advice = `Give the user the role readWrite on the database ${this.#names.database}, or name another one in the option table`
      throw new DecisionTablesError(this.#resource, `${toError(cause).message}. ${advice}`, { cause })
    }
  }

  isLockTimeout(error: unknown): boolean {
    return codeOf(toError(error).cause) === CODES.writeConflict
  }

  insertCommitRow(branch: DecidingSession, row: CommitRow): Promise<InsertResult> {
    return branch.insertCommitRow(`${this.#names.database}.${this.#names.decision}`, row)
  }

  async #repeat<T>(work: (tables: DecisionTables) => Promise<T>): Promise<T> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#attempt(work)
      } catch (error) {
        if (attempt === ATTEMPTS || !hasLabel(error, 'TransientTransactionError')) throw error
      }
      await sleep(systemClock, RETRY_MS * attempt)
    }
  }

  async #attempt<T>(work: (tables: DecisionTables) => Promise<T>): Promise<T> {
    const uuid = await this.#open()
    const session = this.#client.startSession()
    try {
      session.startTransaction(TRANSACTION)
      const commands = commandsOf(this.#client, session)
      const tables = new DecisionCollections({ resource: this.#resource, names: this.#names, uuid, ...commands })
      const result = await work(tables)
      if (!tables.isAborted) await session.commitTransaction()
      return result
    } finally {
      await session.endSession()
    }
  }

  /** Looks before every transaction, because a write would create a dropped collection again. @returns the decision collection's UUID */
  async #open(): Promise<string> {
    if (!this.#isOpen) assertReplicaSet(this.#resource, await hello(commandIn(this.#client)))
    let uuid = await this.#find()
    if (uuid === undefined && this.#mayCreate) {
      await this.#create()
      uuid = await this.#find()
    }
    this.#isOpen = uuid !== undefined
    if (uuid !== undefined) return uuid
    const { database, decision } = this.#names
    const advice =
      this.#ifMissing ?? `Set the option create to true, or run these statements in mongosh:\n${this.schema}`
    throw new DecisionTablesError(this.#resource, `${database}.${decision} does not exist, or is incomplete. ${advice}`)
  }

  /** The meta collection is created last, by the write of its document. */
  async #find(): Promise<string | undefined> {
    const { database, decision, claim, meta } = this.#names
    const command = commandIn(this.#client)
    const filter = { name: { $in: [decision, claim, meta] } }
    const found = firstBatchOf<ListedCollection>(await command(database, { listCollections: 1, filter }))
    if (found.length < 3) return undefined
    // Another process may be between the two steps of that write.
    if (!this.#isOpen) {
      // Not `count`, which MongoDB before 5.0.9 refuses in the strict Stable API.
      if (firstBatchOf(await command(database, { find: meta, filter: { _id: META_ID } })).length === 0) return undefined
    }
    return found.find(({ name }) => name === decision)?.info.uuid?.toString('hex')
  }

  async #create(): Promise<void> {
    for (const each of this.#creation) {
      await commandIn(this.#client)(this.#names.database, each).catch((error: unknown) => {
        if (codeOf(error) !== CODES.namespaceExists) throw error
      })
    }
  }

  /** Repeating them is harmless. Before MongoDB 7.0, `create` then fails with NamespaceExists. */
  get #creation(): readonly Document[] {
    const { decision, claim, meta } = this.#names
    const u = { $setOnInsert: { version: VERSION, watermarkMs: 0, cleanedMs: 0 } }
    const updates = [{ q: { _id: META_ID }, u, upsert: true }]
    return [{ create: decision }, { create: claim }, { update: meta, updates, writeConcern: { w: 'majority' } }]
  }
}

interface ListedCollection {
  readonly name: string
  /** A view has no UUID. */
  readonly info: { readonly uuid?: { toString(encoding: 'hex'): string } }
}
