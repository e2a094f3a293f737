import { ConfigError, makeTxid, systemClock, toError } from '../../base/index.ts'
import {
  type DatabaseInspector,
  type DecisionRow,
  DriverMissingError,
  NOTHING_BLOCKED,
  type Resource,
} from '../sql/index.ts'
import { decisionOf, namesOf } from './decision-collections.ts'
import { examineMongodb } from './doctor-checks.ts'
import { commandIn, type Document, firstBatchOf, type MongoClientShape } from './driver.ts'
import { MongodbResource } from './mongodb.ts'
import { explainAccess, hello } from './server.ts'

type OwnClient = MongoClientShape & { close(): Promise<void> }

/** A deciding MongoDB as an operator reaches it. `inDoubt.close()` closes its client. */
export interface OperatedMongodb extends Resource<unknown, 'mongodb'> {
  /** For display: the rows of the transactions that began last. */
  newestDecisions(table: string, onlyAborted: boolean, limit: number): Promise<readonly DecisionRow[]>
  /** For display: the number of commit rows from `fromMs` on, by the first `length` characters of their txids. */
  countCommits(table: string, fromMs: number, length: number): Promise<readonly (readonly [string, number])[]>
}

/** Connects at first use. @throws DriverMissingError, ConfigError */
export async function mongodbFromUrl(url: string, name: string, connectMs: number): Promise<OperatedMongodb> {
  const client = await openClient(url, name, connectMs)
  const command: ReturnType<typeof commandIn> = (database, document) =>
    commandIn(client)(database, document).catch((error: unknown) => Promise.reject(explainAccess(name, error)))
  const aggregate = async (table: string, pipeline: readonly Document[]): Promise<readonly Document[]> => {
    const { database, decision } = namesOf(table, client)
    return firstBatchOf(await command(database, { aggregate: decision, pipeline, cursor: { batchSize: 10_000 } }))
  }
  const inspection: DatabaseInspector = {
    // It prepares nothing, but an operator must see that it is down.
    inDoubt: async () => {
      await hello(command)
      const foreign = { here: 0, elsewhere: 0 }
      return { branches: [], unattributed: NOTHING_BLOCKED, foreign, slots: undefined, notes: [] }
    },
    examine: () => examineMongodb(command, systemClock),
  }
  const resource = new MongodbResource(client, name)
  return Object.assign(resource, {
    inspection,
    inDoubt: { ...resource.inDoubt, close: () => client.close() },
    async newestDecisions(table: string, onlyAborted: boolean, limit: number) {
      const $match = onlyAborted ? { committed: false } : {}
      return (await aggregate(table, [{ $match }, { $sort: { _id: -1 } }, { $limit: limit }])).map(decisionOf)
    },
    async countCommits(table: string, fromMs: number, length: number) {
      const first = makeTxid(fromMs, new Uint8Array(10))
      const $group = { _id: { $substrBytes: ['$_id', 0, length] }, count: { $sum: 1 } }
      const groups = await aggregate(table, [{ $match: { _id: { $gte: first }, committed: true } }, { $group }])
      return groups.map(({ _id, count }) => [String(_id), Number(count)] as const)
    },
  })
}

async function openClient(url: string, name: string, connectMs: number): Promise<OwnClient> {
  const driver = await import(/* webpackIgnore: true */ 'mongodb').catch((cause: unknown) => {
    throw new DriverMissingError('the MongoDB driver is not installed; run "npm install mongodb"', { cause })
  })
  try {
    const timeouts = { serverSelectionTimeoutMS: connectMs, connectTimeoutMS: connectMs }
    return new driver.MongoClient(url, { monitorCommands: true, appName: 'concordat', ...timeouts })
  } catch (thrown) {
    // Some of the driver's messages repeat the URL, which may contain a password.
    const why = toError(thrown).message.replaceAll(url, '…')
    throw new ConfigError(`the MongoDB URL of "${name}" is not valid: ${why}`)
  }
}
