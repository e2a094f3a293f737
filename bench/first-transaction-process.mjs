// `first-transaction-process.mjs LEFT-URL RIGHT-URL`. Plain JavaScript, because a TypeScript loader would slow down the measured imports.
import pg from 'pg'

const pools = process.argv.slice(2).map((connectionString) => new pg.Pool({ connectionString }))

const startedMs = performance.now()
const [{ Concordat }, { postgres }] = await Promise.all([import('concordat'), import('concordat/postgres')])
const importedMs = performance.now()
const [from, to] = [postgres(pools[0], { name: 'left' }), postgres(pools[1], { name: 'right' })]
const concordat = new Concordat({ decideIn: from, resources: [from, to], create: true })
await concordat.transaction(async () => {
  await from.query('update accounts set balance = balance - 1 where id = $1', [1])
  await to.query('update accounts set balance = balance + 1 where id = $1', [1])
})
const endedMs = performance.now()

await concordat.close()
await Promise.all(pools.map((pool) => pool.end()))
console.log(
  JSON.stringify({
    importMs: importedMs - startedMs,
    transactionMs: endedMs - importedMs,
    totalMs: endedMs - startedMs,
  }),
)
