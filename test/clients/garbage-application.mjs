// `garbage-application.mjs URL` prints how many bytes of a transaction reach V8's old generation. Needs `--expose-gc`.
import { getHeapSpaceStatistics } from 'node:v8'
import { Concordat } from 'concordat'
import { postgres } from 'concordat/postgres'
import pg from 'pg'

const TRANSACTIONS = 20
const ROUNDS = 9

function oldBytes() {
  // An object is promoted when it survives its second collection.
  globalThis.gc({ type: 'minor' })
  globalThis.gc({ type: 'minor' })
  return getHeapSpaceStatistics().find(({ space_name }) => space_name === 'old_space').space_used_size
}

const shop = postgres(new pg.Pool({ connectionString: process.argv[2] }), { name: 'shop' })
const concordat = new Concordat({ decideIn: shop, resources: [shop] })
const rounds = []
while (rounds.length < ROUNDS) {
  const before = oldBytes()
  for (let count = 0; count < TRANSACTIONS; count++)
    await concordat.transaction(() => shop.query('select $1::int', [1]))
  rounds.push((oldBytes() - before) / TRANSACTIONS)
}
// The median, because the first rounds also allocate bytecode and type feedback.
console.log(rounds.sort((a, b) => a - b)[ROUNDS >> 1])
await concordat.close()
await shop.pool.end()
