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
export async function openRows(
  { pools, log, directory, coordinators }: Shared,
  row: Row,
): Promise<Partial<Transfers<'client'>>> {
  const [from, to] = [postgres(pools[0], { name: 'left' }), postgres(pools[1], { name: 'right' })]
  const resources = [from, to]
  const plainCalls =
    (concordat: client.Concordat): Transfer =>
    (account) =>
      concordat.transaction(async () => {
        await from.query(debit(account))
        await to.query(credit(account))
      })
  const inOneDatabase =
    (concordat: client.Concordat): Transfer =>
    (account) =>
      concordat.transaction(async () => {
        await from.query(debit(account))
      })
  const silent = () => Concordat.over(decidingIn(log), { deadlockDetection: false })
  const reporting = () => Concordat.over({ ...decidingIn(log), listen: () => {}, waiting: () => {}, running: () => {} })
  const enlisting =
    (concordat: client.Concordat): Transfer =>
    (account) =>
      concordat.transaction(async (tx) => {
        const [debited, credited] = await Promise.all([tx.enlist(from), tx.enlist(to)])
        await debited.query(debit(account))
        await credited.query(credit(account))
      })
  const openers: Record<keyof Transfers<'client'>, () => Transfer | Promise<Transfer>> = {
    enlist: () => enlisting(silent()),
    plainCalls: () => plainCalls(silent()),
    reports: () => plainCalls(reporting()),
    tracing: () => {
      observeSteps(() => {})
      return plainCalls(reporting())
    },
    embedded: () => Concordat.embedded({ data: join(directory, 'embedded'), resources }).then(plainCalls),
    fleet: () => plainCalls(new Concordat({ coordinators })),
    deciding: () => plainCalls(new Concordat({ decideIn: from, resources, create: true })),
    oneTransaction: () => inOneDatabase(silent()),
    oneDeciding: () => inOneDatabase(new Concordat({ decideIn: from, resources: [from], create: true })),
  }
  return { [row]: await openers[row as keyof typeof openers]() }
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
