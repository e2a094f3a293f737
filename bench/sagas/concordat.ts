import { join } from 'node:path'
import type * as client from '../../src/client/index.ts'
import type * as postgresModule from '../../src/databases/postgres/index.ts'
import type * as sagaModule from '../../src/workflows/saga/index.ts'
import { built } from '../lib/built.ts'
import { accountOf, type Contender, change, openDatabase, type Setting, type Workload } from './contender.ts'

/** Sagas of Concordat, and beside them its two-phase commit for the transfer. */
export async function openConcordat(
  setting: Setting,
): Promise<Contender & { transfer(account: number): Promise<void> }> {
  const { Concordat } = await built<typeof client>('client')
  const { postgres } = await built<typeof postgresModule>('databases/postgres')
  const { Refused, sagas } = await built<typeof sagaModule>('workflows/saga')
  const { urls, sessions, directory } = setting
  const pools = urls.map((url) => openDatabase(url, sessions))
  const [left, right] = [postgres(pools[0]!, { name: 'left' }), postgres(pools[1]!, { name: 'right' })]
  const concordat = await Concordat.embedded({ data: join(directory, 'concordat'), resources: [left, right] })
  const all = sagas(concordat, { name: 'bench', database: left, create: true, concurrency: sessions })

  const call = async (): Promise<string> => 'done'
  const definitions = {
    steps: all.define('steps', async (saga, account: number) => {
      for (const step of [0, 1, 2]) await saga.step(`${step}`, () => change(left.sql, accountOf(account, step), 1))
    }),
    transfer: all.define('transfer', async (saga, account: number) => {
      await saga.step('take', () => change(left.sql, account, -1))
      await saga.step('give', () => change(right.sql, account, 1))
    }),
    calls: all.define('calls', async (saga) => {
      for (const step of [0, 1, 2]) await saga.call(`${step}`, call)
    }),
    refused: all.define('refused', async (saga, account: number) => {
      for (const step of [0, 1]) {
        const changed = accountOf(account, step)
        const compensate = (): Promise<void> => change(left.sql, changed, -1)
        await saga.step(`${step}`, () => change(left.sql, changed, 1), { compensate })
      }
      await saga.step('2', () => {
        throw new Refused('no')
      })
    }),
  } satisfies Record<Workload, unknown>
  await all.start()

  return {
    run: (workload, id, account) => {
      const ended = definitions[workload].run(id, account)
      return workload === 'refused' ? ended.catch(() => {}) : ended
    },
    transfer: (account) =>
      concordat.transaction(async () => {
        await change(left.sql, account, -1)
        await change(right.sql, account, 1)
      }),
    close: async () => {
      await all.close()
      await concordat.close()
      await Promise.all(pools.map((pool) => pool.end()))
    },
  }
}
