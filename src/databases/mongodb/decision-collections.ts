import { type IssuerId, makeTxid, type Txid } from '../../base/index.ts'
import type { Claim } from '../../protocol/index.ts'
import {
  type CommitRow,
  type DecisionRow,
  type DecisionTables,
  DecisionTablesError,
  type History,
  type InsertResult,
  type StoredClaim,
  type StoreState,
} from '../sql/index.ts'
import { CODES, type Commands, codeOf, type Document, firstBatchOf, type MongoClientShape } from './driver.ts'
import { hello, processOf, timelineOf } from './server.ts'

/** The version of the documents' format. A release refuses any other. */
export const VERSION = 1
export const META_ID = 1

/** An issuer gets a further claim only at a failover or a restore. */
const CLAIMS_OF_ISSUER_MAX = 1_000

export interface CollectionNames {
  readonly database: string
  readonly decision: string
  readonly claim: string
  readonly meta: string
}

/** @param table `database.collection`, or a collection in the default database of `client` */
export function namesOf(table: string, client?: MongoClientShape): CollectionNames {
  const namespace = table.includes('.') ? table : `${client?.db().databaseName}.${table}`
  const [database = '', decision = ''] = namespace.split('.')
  return { database, decision, claim: `${decision}_claim`, meta: `${decision}_meta` }
}

/** Inserts the commit row in a branch. @param meanwhile may use the branch's session while the server is identified */
export async function insertCommitRow(
  { command, outside }: Commands,
  namespace: string,
  { txid, others, witnessed, server }: CommitRow,
  meanwhile: () => Promise<void>,
): Promise<InsertResult> {
  const { database, decision } = namesOf(namespace)
  const row = { _id: txid, committed: true, others, asked: 0, ...(witnessed !== undefined && { witnessed }) }
  try {
    await command(database, { insert: decision, documents: [row] })
  } catch (error) {
    // An abort row that is newer than the branch's snapshot is a conflict, and no duplicate key.
    if (codeOf(error) === CODES.duplicateKey || codeOf(error) === CODES.writeConflict) return 'duplicate'
    throw error
  }
  // Afterwards: if the primary changes before this answer it names another process, and if it changes later the commit fails.
  const [greeting] = await Promise.all([hello(outside), meanwhile()])
  return processOf(greeting) === server ? 'inserted' : 'otherServer'
}

export interface CollectionsParts extends Commands {
  readonly resource: string
  readonly names: CollectionNames
  /** The UUID of the decision collection. It changes when the collection is recreated or restored from a dump. */
  readonly uuid: string
}

/** The commands of one transaction on the decision collections. */
export class DecisionCollections implements DecisionTables {
  /** Whether the server has aborted the transaction, because `lock` met a running one. */
  isAborted = false
  readonly #parts: CollectionsParts
  readonly #names: CollectionNames

  constructor(parts: CollectionsParts) {
    this.#parts = parts
    this.#names = parts.names
  }

  async state(): Promise<StoreState> {
    const { resource, outside, uuid } = this.#parts
    const [meta] = await this.#find(this.#names.meta, { _id: META_ID }, 1)
    if (meta === undefined) throw new DecisionTablesError(resource, `${this.#names.meta} is empty`)
    if (meta.version !== VERSION) {
      const what = `they have version ${String(meta.version)}, and this release needs version ${VERSION}`
      throw new DecisionTablesError(resource, what)
    }
    const server = await hello(outside)
    const history = { tables: uuid, timeline: timelineOf(server) }
    return { server: processOf(server), history, watermarkMs: Number(meta.watermarkMs) }
  }

  async read(txid: Txid): Promise<DecisionRow | undefined> {
    return (await this.#find(this.#names.decision, { _id: txid }, 1)).map(decisionOf)[0]
  }

  /** In a transaction a conflict is reported at once. A plain upsert would wait for the holder, even beyond its `maxTimeMS`. */
  async lock(txid: Txid, isProven = false): Promise<'commit' | 'abort' | 'locked'> {
    try {
      const { value } = await this.#send({
        findAndModify: this.#names.decision,
        query: { _id: txid },
        update: { $inc: { asked: 1 }, $setOnInsert: { committed: false, others: [] }, $max: { proven: isProven } },
        upsert: true,
        new: true,
      })
      return decisionOf(value as Document).isCommitted ? 'commit' : 'abort'
    } catch (error) {
      if (codeOf(error) !== CODES.writeConflict) throw error
      this.isAborted = true
      return 'locked'
    }
  }

  async commitRows(after: Txid | undefined, beforeMs: number, limit: number): Promise<readonly DecisionRow[]> {
    const _id = { $gt: after ?? '', $lt: makeTxid(Math.max(0, beforeMs), new Uint8Array(10)) }
    return (await this.#find(this.#names.decision, { _id, committed: true }, limit)).map(decisionOf)
  }

  async deleteCommitRows(txids: readonly Txid[]): Promise<void> {
    await this.#delete(this.#names.decision, { _id: { $in: txids }, committed: true })
  }

  async raiseWatermark(beforeMs: number): Promise<void> {
    await this.#update(this.#names.meta, { q: { _id: META_ID }, u: { $max: { watermarkMs: beforeMs } } })
  }

  async takeTurn(everyMs: number): Promise<boolean> {
    const now = { $toLong: '$$NOW' }
    // The absolute value, because the server's clock may have been set back.
    const q = { _id: META_ID, $expr: { $gte: [{ $abs: { $subtract: [now, '$cleanedMs'] } }, everyMs] } }
    return (await this.#update(this.#names.meta, { q, u: [{ $set: { cleanedMs: now } }] })).n === 1
  }

  async claimsOf(issuer: IssuerId): Promise<readonly StoredClaim[]> {
    const _id = { $gte: claimId(issuer, 0), $lt: claimId(issuer + 1, 0) }
    return (await this.#find(this.#names.claim, { _id }, CLAIMS_OF_ISSUER_MAX, -1)).map(claimOf)
  }

  async putClaim({ issuer, fromMs, beforeMs, history, others }: StoredClaim): Promise<void> {
    const u = { $max: { beforeMs }, $setOnInsert: { history, others } }
    await this.#update(this.#names.claim, { q: { _id: claimId(issuer, fromMs) }, u, upsert: true })
  }

  async endedClaims(after: IssuerId | undefined, beforeMs: number, limit: number): Promise<readonly StoredClaim[]> {
    const filter = { _id: { $gte: claimId((after ?? -1) + 1, 0) }, beforeMs: { $lt: beforeMs } }
    return (await this.#find(this.#names.claim, filter, limit)).map(claimOf)
  }

  async deleteClaims(claims: readonly Claim[]): Promise<void> {
    const $or = claims.map(({ issuer, fromMs, beforeMs }) => ({ _id: claimId(issuer, fromMs), beforeMs }))
    await this.#delete(this.#names.claim, { $or })
  }

  async adoptClaims(history: History): Promise<void> {
    await this.#update(this.#names.claim, { q: {}, u: { $set: { history } }, multi: true })
  }

  /** In the order of `_id`, and in one batch, so that no cursor stays open. */
  async #find(find: string, filter: Document, limit: number, order = 1): Promise<readonly Document[]> {
    const batch = { limit, batchSize: limit, singleBatch: true }
    return firstBatchOf(await this.#send({ find, filter, sort: { _id: order }, ...batch }))
  }

  #update(update: string, statement: Document): Promise<Document> {
    return this.#send({ update, updates: [statement] })
  }

  #delete(collection: string, q: Document): Promise<Document> {
    return this.#send({ delete: collection, deletes: [{ q, limit: 0 }] })
  }

  #send(command: Document): Promise<Document> {
    return this.#parts.command(this.#names.database, command)
  }
}

/** Documents compare field by field, so the index on `_id` finds the claims of an issuer. */
function claimId(issuer: number, fromMs: number): Document {
  return { issuer, fromMs }
}

export function decisionOf({ _id, committed, others, witnessed, proven }: Document): DecisionRow {
  return {
    txid: _id as Txid,
    isCommitted: committed === true,
    others: others as readonly string[],
    ...(Array.isArray(witnessed) && { witnessed }),
    ...(proven === true && committed === false && { isProven: true }),
  }
}

function claimOf({ _id, ...rest }: Document): StoredClaim {
  return { ...(_id as Document), ...rest } as unknown as StoredClaim
}
