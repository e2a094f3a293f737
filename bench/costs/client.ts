import { join } from 'node:path'
import type { ClusterId } from '../../src/base/index.ts'
import type * as client from '../../src/client/index.ts'
import type * as postgresModule from '../../src/databases/postgres/index.ts'
import type { CoordinatorClient, Reply } from '../../src/protocol/index.ts'
import { credit, debit, type Transfer } from '../lib/accounts.ts'
import { built } from '../lib/built.ts'
import type { DurableFile } from '../lib/disk.ts'
import type { Row, Shared, Transfers } from './rows.ts'

const { Concordat, observeSteps } = await built<typeof client>('client')
const { postgres } = await built<typeof postgresModule>('databases/postgres')

const COMMITTED: Reply = { kind: 'outcome', outcome: { kind: 'committed' } }

/** Transfers through `transaction()`: first over the log file of the hand-written rows, then in Concordat's three modes. */
export async function openRows({ pools, log, directory, coordinators }: Shared): Promise<Transfers<'client'>> {
  const [from, to] = [postgres(pools[0], { name: 'left' }), postgres(pools[1], { name: 'right' })]
  const resources = [from, to]
  const plainCalls =
    (concordat: client.Concordat): Transfer =>
    (account) =>
      concordat.transaction(async () => {
        await from.query(debit(account))
        await to.query(credit(account))
      })
  const silent = Concordat.over(decidingIn(log), { deadlockDetection: false })
  const reporting = Concordat.over({ ...decidingIn(log), listen: () => {}, waiting: () => {}, running: () => {} })
  return {
    enlist: (account) =>
      silent.transaction(async (tx) => {
        const [debited, credited] = await Promise.all([tx.enlist(from), tx.enlist(to)])
        await debited.query(debit(account))
        await credited.query(credit(account))
      }),
    plainCalls: plainCalls(silent),
    reports: plainCalls(reporting),
    tracing: plainCalls(reporting),
    embedded: plainCalls(await Concordat.embedded({ dataDir: join(directory, 'embedded'), resources })),
    fleet: plainCalls(new Concordat({ coordinators })),
    deciding: plainCalls(new Concordat({ decideIn: from, resources, create: true })),
  }
}

/** Subscribes to the tracing channel if the row needs it. @returns a function that ends the subscription */
export function enter(row: Row): (() => void) | undefined {
  return row === 'tracing' ? observeSteps(() => {}) : undefined
}

/** Commits every transaction with one durable write, as the hand-written rows do. */
function decidingIn(log: DurableFile): CoordinatorClient {
  const unexpected = (): Promise<never> => Promise.reject(new Error('every transfer of this benchmark must commit'))
  return {
    clusterId: async () => 'log-file' as ClusterId,
    commit: () => log.write().then(() => COMMITTED),
    abort: unexpected,
    inquire: unexpected,
    ack: () => {},
    close: async () => {},
  }
}
