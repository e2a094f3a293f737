import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { onTestFinished } from 'vitest'
import { parseGid } from '../../src/base/index.ts'
import type { Transaction } from '../../src/client/index.ts'
import type { LocalServer } from '../../src/demo/local-databases/index.ts'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { ServiceProcess } from '../http-services/http-services.support.ts'
import { KvProcess } from '../participants/key-value.support.ts'
import { Banks, type Bank as DatabaseBank } from '../support/banks.support.ts'
import { testPool } from '../support/fixtures.support.ts'
import { Fleet } from '../support/fleet.support.ts'
import { javascriptOf } from '../support/javascript.support.ts'
import type { VaultOrders } from './vault-service.ts'

export const ACCOUNTS = 10
export const BALANCE = 100
const SECRET = 'what only the vault and its coordinators know'
const VAULT = fileURLToPath(new URL('./vault-service.ts', import.meta.url))

/** A bank, whatever kind of participant it is. */
export interface Bank {
  readonly name: string
  /** Changes an account within a transaction, and notes the txid. */
  move(tx: Transaction, account: number, amount: number): Promise<void>
  /** The money in all accounts, which does not change any more until the transaction has read everything. */
  sum(tx: Transaction): Promise<number>
  /** The same, from outside: what is committed now. */
  total(): Promise<number>
  /** Transactions that moved money here. */
  txids(): Promise<ReadonlySet<string>>
}

/** A bank of each kind, and the fleet that decides over them. */
export class FourBanks {
  readonly fleet: Fleet
  /** In the order in which transactions use them: two that met in another order would wait for each other. */
  readonly banks: readonly Bank[]
  /** Processes to kill; each comes back at the same place. */
  readonly processes: readonly { kill(): Promise<unknown>; restart(): Promise<void> }[]

  private constructor(fleet: Fleet, banks: readonly Bank[], processes: FourBanks['processes']) {
    this.fleet = fleet
    this.banks = banks
    this.processes = processes
  }

  /** Starts all of them for the test that runs now. */
  static async open(): Promise<FourBanks> {
    const databases = await Banks.start({ accounts: ACCOUNTS, balance: BALANCE })
    onTestFinished(() => databases.close())
    // One PostgreSQL, and MariaDB where it is installed.
    const [north, other] = [databases.banks[0]!, databases.banks.at(-1)!]
    const [port = 0] = await freePorts(1)
    const fleet = await Fleet.start({
      config: {
        resources: databases.configured,
        participants: [
          { name: 'ledger' },
          { name: 'vault', url: `http://127.0.0.1:${port}/concordat`, secret: SECRET, timeoutMs: 1_000 },
        ],
      },
    })
    const rules = [{ kind: 'notBelowZero', prefix: 'account/' }]
    const ledger = await KvProcess.start(fleet, 'ledger', { rules, limits: { lockTimeoutMs: 2_000 } })
    const vault = await startVault(fleet, databases.servers.get('north')!, port)
    const banks = [databaseBank(north), databaseBank(other), await keyValueBank(ledger), vault.bank]
    const processes = [ledger, { kill: () => vault.process.kill(), restart: () => vault.process.start() }]
    return new FourBanks(fleet, banks, processes)
  }
}

function databaseBank(bank: DatabaseBank): Bank {
  return {
    name: bank.name,
    move: (tx, account, amount) => bank.book(tx, tx.txid, account, amount),
    sum: (tx) => bank.lockedTotal(tx),
    total: () => bank.total(),
    txids: async () => new Set(await bank.transfers()),
  }
}

async function keyValueBank(ledger: KvProcess): Promise<Bank> {
  const store = ledger.store()
  await Promise.all(numbers().map((id) => store.put(`account/${id}`, BALANCE)))
  const sumOf = (entries: readonly { readonly value: unknown }[]): number =>
    entries.reduce((sum, { value }) => sum + Number(value), 0)
  return {
    name: ledger.name,
    async move(tx, account, amount) {
      const branch = await tx.enlist(store)
      await branch.add(`account/${account}`, amount)
      await branch.put(`booked/${tx.txid}`, amount)
    },
    async sum(tx) {
      const branch = await tx.enlist(store)
      return sumOf((await branch.scan({ prefix: 'account/' })).entries)
    },
    total: async () => sumOf((await store.scan({ prefix: 'account/' })).entries),
    async txids() {
      const found = new Set<string>()
      for (let from: string | undefined = 'booked/'; from !== undefined;) {
        const page = await store.scan({ prefix: 'booked/', from })
        for (const { key } of page.entries) found.add(key.slice('booked/'.length))
        from = page.next
      }
      return found
    },
  }
}

async function startVault(
  fleet: Fleet,
  server: LocalServer,
  port: number,
): Promise<{ readonly bank: Bank; readonly process: ServiceProcess }> {
  await testPool({ connectionString: server.url() }).query('create database vault')
  const pool = testPool({ connectionString: server.url('vault') })
  await pool.query(
    `create table accounts (id int primary key, balance int not null check (balance >= 0), holder text, change int not null default 0);
     create table booked (txid text primary key);
     insert into accounts select id, ${BALANCE} from generate_series(0, ${ACCOUNTS - 1}) id`,
  )
  const orders: VaultOrders = {
    clusterId: fleet.cluster,
    port,
    secret: SECRET,
    journal: join(fleet.directory, 'vault'),
    database: server.url('vault'),
  }
  const command = [process.execPath, javascriptOf(VAULT), JSON.stringify(orders)]
  const vault = new ServiceProcess('vault', port, command)
  await vault.start()
  const bank: Bank = {
    name: 'vault',
    async move(tx, account, amount) {
      await vault.call(tx, '/move', { account, amount })
    },
    async sum(tx) {
      return ((await vault.call(tx, '/sum', {})) as { readonly sum: number }).sum
    },
    total: async () => Number((await pool.query('select sum(balance) from accounts')).rows[0].sum),
    async txids() {
      const { rows } = await pool.query<{ gid: string }>('select txid as gid from booked')
      return new Set(rows.map(({ gid }) => parseGid(gid)?.txid ?? gid))
    },
  }
  return { bank, process: vault }
}

function numbers(): readonly number[] {
  return Array.from({ length: ACCOUNTS }, (_, index) => index)
}
