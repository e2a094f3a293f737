// `retaining-application.mjs POSTGRES-URL MARIADB-URL` prints, as JSON, how many ended branches each driver's pool keeps alive. Needs `--expose-gc`.
import { setTimeout } from 'node:timers/promises'
import { Concordat } from 'concordat'
import { mysql } from 'concordat/mysql'
import { postgres } from 'concordat/postgres'
import mysql2 from 'mysql2'
import pg from 'pg'
import postgresJs from 'postgres'

const [postgresUrl, mariadbUrl] = process.argv.slice(2)
const SESSIONS = 8

async function countRetained(database, query) {
  const branches = []
  const begin = database.begin.bind(database)
  database.begin = async (...args) => {
    const branch = await begin(...args)
    branches.push(new WeakRef(branch))
    return branch
  }
  const concordat = new Concordat({ decideIn: database, resources: [database] })
  // Each of them makes the pool open a connection.
  await Promise.all(Array.from({ length: SESSIONS }, () => concordat.transaction(() => query(database.pool))))
  await concordat.close()
  await setTimeout()
  globalThis.gc()
  return { branches: branches.length, retained: branches.filter((branch) => branch.deref() !== undefined).length }
}

const name = 'shop'
const pools = {
  pg: new pg.Pool({ connectionString: postgresUrl }),
  'postgres.js': postgresJs(postgresUrl),
  mysql2: mysql2.createPool(mariadbUrl),
  'mysql2/promise': mysql2.createPool(mariadbUrl).promise(),
}
const select = (pool) => pool.query('select 1')
const result = {
  pg: await countRetained(postgres(pools.pg, { name }), select),
  'postgres.js': await countRetained(postgres(pools['postgres.js'], { name }), (sql) => sql`select 1`),
  mysql2: await countRetained(mysql(pools.mysql2, { name }), (pool) => select(pool.promise())),
  'mysql2/promise': await countRetained(mysql(pools['mysql2/promise'], { name }), select),
}
console.log(JSON.stringify(result))
await Promise.all(Object.values(pools).map((pool) => pool.end()))
