import type { RowDataPacket } from 'mysql2/promise'
import { listOf, planOperations } from '../../../test/list-append/plan.ts'
import type { Operation } from '../../history/index.ts'
import { concordat, first, second } from './databases.ts'
import { elapsedUs, order, prng, work } from './worker.ts'

/** An even key is in PostgreSQL, and an odd one in MariaDB. */
const LISTS = [
  {
    read: async (key: unknown) => (await first.query('SELECT elements FROM lists WHERE id = $1', [key])).rows[0],
    append: (...values: unknown[]) =>
      first.query(
        'INSERT INTO lists VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET elements = lists.elements || $2',
        values,
      ),
  },
  {
    read: async (key: unknown) =>
      (await second.query<RowDataPacket[]>('SELECT elements FROM lists WHERE id = ?', [key]))[0][0],
    append: (key: unknown, text: unknown) =>
      second.query('INSERT INTO lists VALUES (?, ?) ON DUPLICATE KEY UPDATE elements = CONCAT(elements, ?)', [
        key,
        text,
        text,
      ]),
  },
]

async function carryOut(operation: Operation): Promise<Operation> {
  const lists = LISTS[Number(operation.key) % 2]!
  if (operation.kind === 'read') return { ...operation, list: listOf((await lists.read(operation.key))?.elements) }
  await lists.append(operation.key, ` ${operation.value}`)
  return operation
}

const level = order.variant === 'no isolation level' ? {} : ({ isolation: 'globally serializable' } as const)
let element = order.number * 100_000_000

work({
  plan: () => planOperations(prng, elapsedUs(), () => ++element),
  perform: (operations) =>
    concordat.transaction({ ...level, attempts: 2 }, async () => {
      const done: Operation[] = []
      for (const operation of operations) done.push(await carryOut(operation))
      return done
    }),
})
