import { Concordat } from 'concordat'
import { mysql } from 'concordat/mysql'
import { postgres } from 'concordat/postgres'
import mysql2 from 'mysql2/promise'
import pg from 'pg'
import { CLIENTS, TIMEOUT_MS } from '../journal.ts'
import { order } from './worker.ts'

/** Recovery, the outbox and `outcome()` need sessions too. */
const SESSIONS = CLIENTS + 4

const pgPool = new pg.Pool({ connectionString: order.urls[0], max: SESSIONS }).on('error', () => {})
export const first = postgres(pgPool, { name: 'postgres' })
export const second = mysql(mysql2.createPool({ uri: order.urls[1]!, connectionLimit: SESSIONS }), { name: 'mariadb' })

const options = { timeoutMs: TIMEOUT_MS }
export const concordat =
  order.coordinators.length > 0
    ? new Concordat({ coordinators: order.coordinators, ...options })
    : new Concordat({ decideIn: first, resources: [first, second], create: true, ...options })
