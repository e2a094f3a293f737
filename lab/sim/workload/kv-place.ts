import type { Transaction } from '../../../src/client/index.ts'
import { type KeyValueStore, kv } from '../../../src/databases/kv/index.ts'
import type { Process } from '../kernel/process.ts'
import type { FoundState, OperationAttempt } from '../oracle/index.ts'
import type { KvMachine } from '../participants/kv-machine.ts'
import type { Leg, Place, PlaceClient } from './place.ts'
import { TransferRefusedError } from './transfer.ts'

/** The page size for reading the store at the end. */
const PAGE = 100

/** Accounts in a key-value store. A key contains the sum of all transfers, without the opening balance. */
export class KvPlace implements Place {
  readonly name: string
  readonly accounts: number
  readonly openingBalance: number
  readonly machine: KvMachine

  constructor(machine: KvMachine, accounts: number, openingBalance: number) {
    this.name = machine.name
    this.machine = machine
    this.accounts = accounts
    this.openingBalance = openingBalance
  }

  open(process: Process): PlaceClient {
    return new KvClient(this, this.store(process))
  }

  /** The production client, in a process. */
  store({ clock, network, random, randomFill }: Process): KeyValueStore {
    return kv(
      { name: this.name, address: this.machine.address, timeoutMs: 5_000 },
      { clock, network, random: () => random.uint32() / 2 ** 32, randomFill },
    )
  }

  /** Reads all committed data over the network. @throws KvError */
  async read(store: KeyValueStore): Promise<FoundState> {
    const { name: database, openingBalance } = this
    const balances: number[] = new Array(this.accounts).fill(openingBalance)
    const effects: FoundState['effects'][number][] = []
    for (let from: string | undefined = ''; from !== undefined;) {
      const page = await store.scan({ from, limit: PAGE })
      for (const { key, value } of page.entries) {
        const [kind, of = ''] = key.split('/')
        if (kind === 'account') balances[Number(of)]! += Number(value)
        else {
          const [operation = '', account, amount] = String(value).split(' ')
          effects.push({ database, operation, txid: of, account: Number(account), amount: Number(amount) })
        }
      }
      from = page.next
    }
    return { effects, accounts: balances.map((balance, account) => ({ database, account, balance })) }
  }
}

class KvClient implements PlaceClient {
  readonly failing = undefined
  readonly #place: KvPlace
  readonly #store: KeyValueStore

  constructor(place: KvPlace, store: KeyValueStore) {
    this.#place = place
    this.#store = store
  }

  async work(tx: Transaction, operation: string, { account, amount }: Leg, attempt: OperationAttempt): Promise<number> {
    const { name, openingBalance } = this.#place
    const branch = await tx.enlist(this.#store)
    const key = `account/${account}`
    // A read takes a shared lock until the transaction's end.
    if (amount === 0) return openingBalance + Number((await branch.get(key)) ?? 0)
    const balance = openingBalance + (await branch.add(key, amount))
    if (balance < 0) throw new TransferRefusedError(`account ${account} is short`)
    attempt.effects.push({ database: name, account, amount })
    await branch.put(`entry/${tx.txid}/${attempt.effects.length}`, `${operation} ${account} ${amount}`)
    return balance - amount
  }

  close(): Promise<void> {
    return this.#store.close()
  }
}
