// Pays an expense when a manager has approved it:
//   node expense.mjs ask lunch         it is stored, and no process has to run until there is an answer
//   node expense.mjs approve lunch Ann
import { Concordat } from 'concordat'
import { postgres } from 'concordat/postgres'
import { sagas } from 'concordat/saga'
import pg from 'pg'

const [what = 'ask', expense = 'lunch', person = 'Ann'] = process.argv.slice(2)
const pool = new pg.Pool({ connectionString: process.env.DATABASE ?? 'postgres://postgres@localhost:5432/postgres' })
const books = postgres(pool, { name: 'books' })
const concordat = new Concordat({ decideIn: books })
const expenses = sagas(concordat, { name: 'travel', database: books, create: true })

const pay = expenses.define('expense', async (saga) => {
  const { by } = await saga.event('approved', { timeoutMs: 7 * 86_400_000 })
  return saga.call('pay', ({ key }) => `${by} approved it, and it was paid with the key ${key}`)
})

await expenses.start()
// tell() also keeps an answer for a saga that has not begun, and run() would then begin it.
const isAsked = (await expenses.list({ limit: 1000 })).some(({ id }) => id === expense)
if (what === 'ask') {
  await concordat.transaction(() => pay.begin(expense, {}))
  console.log(`${expense} waits for an approval`)
} else if (isAsked && (await concordat.transaction(() => pay.tell(expense, 'approved', { by: person })))) {
  console.log(await pay.run(expense, {}))
} else {
  console.log(`${expense} does not wait for an answer, or has one`)
}
await expenses.close()
await concordat.close()
await pool.end()
