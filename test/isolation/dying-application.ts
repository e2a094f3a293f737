// Commits one transaction with the given statements. The test kills it while the commit in one database is held back.
import mysql2 from 'mysql2/promise'
import pg from 'pg'
import { Concordat } from '../../src/client/index.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'

export interface Order {
  readonly dataDir: string
  readonly isolation?: 'globally serializable'
  readonly databases: readonly { readonly name: string; readonly url: string; readonly statements: readonly string[] }[]
}

const { dataDir, databases, isolation } = JSON.parse(process.argv[2]!) as Order
const resources = databases.map(({ name, url }) =>
  url.startsWith('postgres')
    ? postgres(new pg.Pool({ connectionString: url }), { name })
    : mysql(mysql2.createPool(url), { name }),
)
const concordat = await Concordat.embedded({ data: dataDir, resources, timeoutMs: 600_000 })
await concordat.transaction({ isolation }, async () => {
  for (const [index, { statements }] of databases.entries()) {
    for (const sql of statements) await (resources[index]!.query as (sql: string) => Promise<unknown>)(sql)
  }
})
