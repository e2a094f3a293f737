import { Readable } from 'node:stream'
import mysql2 from 'mysql2'
import type { Style } from '../program.ts'
import {
  type Client,
  CURSOR_SQL,
  type Driver,
  fromCallback,
  insertSql,
  type Row,
  SLOW,
  type Untyped,
} from './client.ts'
import { addHelpers, insertByHelper, whileWrapped } from './patches.ts'

const INSERT = 'insert into bookings values (?, ?)'
const LOAD = "load data local infile 'rows' into table bookings"

/** Calls a method of the promise API or of the callback API. */
type Call = (target: Untyped, method: string, ...args: unknown[]) => Promise<Untyped>

const withPromise: Call = (target, method, ...args) => target[method](...args)
const withCallback: Call = (target, method, ...args) => fromCallback((done) => target[method](...args, done))

export function mysqlDriver(hasPromises: boolean): Driver {
  const call = hasPromises ? withPromise : withCallback
  return {
    createPool(uri, size) {
      const pool = addHelpers(
        mysql2.createPool({ uri, connectionLimit: size, multipleStatements: true }),
        insertPlainly,
      )
      pool.on('connection', (connection) => addHelpers(connection, insertPlainly))
      return hasPromises ? pool.promise() : pool
    },
    endPool: (pool) => call(pool, 'end'),
    connect: (pool) => call(pool, 'getConnection'),
    ofPool: (pool) => clientOf(call, pool, hasPromises ? pool.pool : pool, false),
    ofConnection: (connection) => clientOf(call, connection, hasPromises ? connection.connection : connection, true),
  }
}

/** @param core the object with the callback API: `target`, or the one that it wraps */
function clientOf(call: Call, target: Untyped, core: Untyped, isConnection: boolean): Client {
  const insert = (row: Row, style: Style): PromiseLike<unknown> => {
    const text = insertSql(row)
    switch (style) {
      case 'query':
        return call(target, 'query', INSERT, [row.id, row.who])
      case 'text':
        return call(target, 'query', { sql: text })
      case 'prepared':
        return call(target, 'execute', INSERT, [row.id, row.who])
      case 'events':
        // Without a callback, mysql2 reports a lost connection only to the connection's own listeners.
        return isConnection ? withEvents(core, text) : insertPlainly(core, row)
      case 'wrapped':
      case 'redefined':
        return whileWrapped(target, 'query', style, text, () => call(target, 'query', text))
      case 'wrapped-execute':
        return whileWrapped(target, 'execute', style, text, () => call(target, 'execute', text))
      default:
        return insertByHelper(core, row, style, insertPlainly)
    }
  }
  return {
    handle: target,
    insert,
    sql: (text) => call(target, 'query', text),
    withValue: (text, value) => call(target, 'query', text, [value]),
    async firstRow(head) {
      for await (const _ of core.query(head + SLOW.replace('sleep(60)', 'sleep(0.05)')).stream()) break
    },
    parse: (typeCast) => call(target, 'query', { sql: 'select 1', typeCast }),
    load({ id, who }, onRead) {
      async function* lines(): AsyncGenerator<Buffer> {
        await onRead()
        yield Buffer.from(`${id}\t${who}\n`)
      }
      // mysql2 removes its own listener when it loses the connection.
      const infileStreamFactory = (): Readable => Readable.from(lines()).on('error', () => {})
      return call(target, 'query', { sql: LOAD, infileStreamFactory })
    },
    slowStream: () => core.query(SLOW).stream({ highWaterMark: 1 }),
    async cursor(each) {
      for await (const _ of core.query(CURSOR_SQL).stream()) await each()
    },
  }
}

function insertPlainly(core: Untyped, { id, who }: Row): Promise<unknown> {
  return withCallback(core, 'query', INSERT, [id, who])
}

function withEvents(connection: Untyped, text: string): Promise<unknown> {
  return new Promise((resolve, reject) => connection.query(text).on('error', reject).on('end', resolve))
}
