// `garbage-application.mjs URL` prints how many bytes of a transaction reach V8's old generation, and how many instances of
// AsyncLocalStorage it uses. Needs `--expose-gc`.
import { AsyncLocalStorage } from 'node:async_hooks'
import { getHeapSpaceStatistics } from 'node:v8'
import { Concordat } from 'concordat'
import { mysql } from 'concordat/mysql'
import { postgres } from 'concordat/postgres'
import mysql2 from 'mysql2/promise'
import pg from 'pg'

const TRANSACTIONS = 20
const ROUNDS = 25

const storages = new Set()
const { run } = AsyncLocalStorage.prototype
AsyncLocalStorage.prototype.run = function (...args) {
  storages.add(this)
  return run.apply(this, args)
}

function oldBytes() {
  // An object is promoted when it survives its second collection.
  globalThis.gc({ type: 'minor' })
  globalThis.gc({ type: 'minor' })
  return getHeapSpaceStatistics().find(({ space_name }) => space_name === 'old_space').space_used_size
}

const url = process.argv[2]
const shop = url.startsWith('mysql:')
  ? mysql(mysql2.createPool(url), { name: 'shop' })
  : postgres(new pg.Pool({ connectionString: url }), { name: 'shop' })
const statement = shop.kind === 'mysql' ? 'select ?' : 'select $1::int'
const concordat = new Concordat({ decideIn: shop, resources: [shop] })
const rounds = []
while (rounds.length < ROUNDS) {
  const before = oldBytes()
  for (let count = 0; count < TRANSACTIONS; count++) await concordat.transaction(() => shop.query(statement, [1]))
  rounds.push((oldBytes() - before) / TRANSACTIONS)
}
// The lower quartile, because the first rounds also allocate bytecode and type feedback.
console.log(JSON.stringify({ promotedBytes: rounds.sort((a, b) => a - b)[ROUNDS >> 2], storages: storages.size }))
await concordat.close()
await shop.pool.end()
