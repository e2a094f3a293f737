import { systemClock, toError, withinTime } from '../../base/index.ts'
import {
  CALL_MS_MAX,
  type CompleteKeyRow,
  EXPIRED_KEYS_MAX,
  KEY_VERSION,
  type KeyedSession,
  type KeyRow,
  type KeyStore,
  type KeyStoreOptions,
  KeyTableError,
  once,
  type Reservation,
  reservationOf,
} from '../sql/index.ts'
import { CODES, type Command, codeOf, commandIn, type Document, firstBatchOf, type MongoClientShape } from './driver.ts'
import { explainAccess, hello } from './server.ts'

/** Besides a write conflict: a lock timeout, and a snapshot that is older than the collection. */
const CONFLICTS: ReadonlySet<number> = new Set([CODES.writeConflict, CODES.duplicateKey, 24, 246])

/** See `KeyStore.reserve`. In a transaction, MongoDB reports a conflict at once. @param namespace `database.collection` */
export async function reserveKey(command: Command, namespace: string, row: KeyRow): Promise<Reservation> {
  const asked = { $add: [{ $ifNull: ['$asked', -1] }, 1] }
  try {
    return reservationOf(await upsert(command, namespace, row, { ...unlessSet(fieldsOf(row)), asked }), row.txid)
  } catch (error) {
    if (CONFLICTS.has(codeOf(error))) return 'busy'
    throw error
  }
}

export async function storeResult(command: Command, namespace: string, row: CompleteKeyRow): Promise<void> {
  const fields = unlessSet({ ...fieldsOf(row), participants: row.others, result: row.result })
  const expiresMs = { $max: ['$expiresMs', fieldsOf(row).expiresMs] }
  await upsert(command, namespace, row, { ...fields, expiresMs }, { txid: 1 })
}

function unlessSet(fields: Document): Document {
  return Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, { $ifNull: [`$${name}`, value] }]))
}

async function upsert(
  command: Command,
  namespace: string,
  { id }: KeyRow,
  $set: Document,
  fields = {},
): Promise<Document> {
  const [database = '', findAndModify] = namespace.split('.')
  const update = [{ $set }]
  const { value } = await command(database, {
    findAndModify,
    query: { _id: id },
    update,
    upsert: true,
    new: true,
    fields,
  })
  return value as Document
}

function fieldsOf({ fingerprint, txid, keepMs }: KeyRow): Document {
  return { version: KEY_VERSION, fingerprint, txid, expiresMs: { $add: [{ $toLong: '$$NOW' }, keepMs] } }
}

/** A `KeyStore` in a collection of a replica set. */
export class MongodbKeyStore implements KeyStore {
  readonly #resource: string
  readonly #command: Command
  readonly #database: string
  readonly #collection: string
  readonly #mayCreate: boolean

  constructor(resource: string, client: MongoClientShape, { table, create }: KeyStoreOptions) {
    const [collection = '', database = client.db().databaseName] = table.split('.').reverse()
    this.#resource = resource
    this.#command = commandIn(client)
    this.#database = database
    this.#collection = collection
    this.#mayCreate = create
  }

  /** For `mongosh`. */
  get schema(): string {
    return `db.getSiblingDB(${JSON.stringify(this.#database)}).runCommand(${JSON.stringify(this.#creation)});\n`
  }

  readonly open = once(async (): Promise<void> => {
    const found = await this.#inTime(this.#list({ listCollections: 1, filter: { name: this.#collection } }))
    if (found.length > 0) return
    if (this.#mayCreate) return void (await this.#inTime(this.#command(this.#database, this.#creation)))
    const advice = `Set the option keys.create to true, or run this statement in mongosh:\n${this.schema}`
    throw new KeyTableError(this.#resource, `${this.#namespace} does not exist. ${advice}`)
  })

  reserve(branch: KeyedSession, row: KeyRow): Promise<Reservation> {
    return branch.reserveKey(this.#namespace, row)
  }

  store(branch: KeyedSession, row: CompleteKeyRow): void {
    branch.storeResult(this.#namespace, row)
  }

  deleteExpired(): Promise<number> {
    return this.#inTime(this.#deleteExpired())
  }

  async #deleteExpired(): Promise<number> {
    const filter = { expiresMs: { $lt: Number((await hello(this.#command)).localTime) } }
    const batch = { limit: EXPIRED_KEYS_MAX, batchSize: EXPIRED_KEYS_MAX, singleBatch: true }
    const expired = await this.#list({ find: this.#collection, filter, projection: { _id: 1 }, ...batch })
    if (expired.length === 0) return 0
    const q = { ...filter, _id: { $in: expired.map(({ _id }) => _id) } }
    await this.#command(this.#database, { delete: this.#collection, deletes: [{ q, limit: 0 }] })
    return expired.length
  }

  async #list(command: Document): Promise<readonly Document[]> {
    return firstBatchOf(await this.#command(this.#database, command))
  }

  async #inTime<T>(work: Promise<T>): Promise<T> {
    try {
      return await withinTime(systemClock, CALL_MS_MAX, work)
    } catch (cause) {
      if (codeOf(cause) !== CODES.unauthorized) throw explainAccess(this.#resource, cause)
      const advice = `Give the user the role readWrite on the database ${this.#database}, or name another one in the option keys.table`
      throw new KeyTableError(this.#resource, `${toError(cause).message}. ${advice}`, { cause })
    }
  }

  get #namespace(): string {
    return `${this.#database}.${this.#collection}`
  }

  /** It creates the collection too, and can be repeated. */
  get #creation(): Document {
    const indexes = [{ key: { expiresMs: 1 }, name: 'expiry' }]
    return { createIndexes: this.#collection, indexes, writeConcern: { w: 'majority' } }
  }
}
