import type { Prng } from '../../base/index.ts'
import type { Concordat, Transaction } from '../../client/index.ts'
import type { Resource } from '../../databases/sql/index.ts'

const ACCOUNTS = 100
const BALANCE = 1_000

/** For each of the two databases. */
export const CREATE_BANK = [
  'create table bank (id int primary key, balance int not null)',
  `insert into bank values ${Array.from({ length: ACCOUNTS }, (_, id) => `(${id}, ${BALANCE})`).join()}`,
]

const OPTIONS = { isolation: 'globally serializable', attempts: 10, timeoutMs: 15_000 } as const

type Rows = readonly { readonly total: unknown }[]
type Session = { query(sql: string): Promise<{ readonly rows: Rows } | readonly [Rows]> }

/** Accounts in the databases of flights and hotels. Transfers don't change their total, and so an auditor never sees another one. */
export class Bank {
  readonly #concordat: Concordat
  readonly #databases: readonly Resource<unknown>[]

  constructor(concordat: Concordat, databases: readonly Resource<unknown>[]) {
    this.#concordat = concordat
    this.#databases = databases
  }

  transfer(prng: Prng): Promise<void> {
    const amount = prng.between(-50, 50)
    return this.#concordat.transaction(OPTIONS, async (tx) => {
      for (const [index, change] of [amount, -amount].entries())
        await this.#query(
          tx,
          index,
          `update bank set balance = balance + ${change} where id = ${prng.between(0, ACCOUNTS - 1)}`,
        )
    })
  }

  /** @returns whether the total is right */
  audit(): Promise<boolean> {
    return this.#concordat.transaction(OPTIONS, async (tx) => {
      let total = 0
      for (const index of this.#databases.keys()) {
        const result = await this.#query(tx, index, 'select sum(balance) as total from bank')
        total += Number(('rows' in result ? result.rows : result[0])[0]?.total)
      }
      return total === 2 * ACCOUNTS * BALANCE
    })
  }

  async #query(tx: Transaction, index: number, sql: string): ReturnType<Session['query']> {
    return ((await tx.enlist(this.#databases[index]!)) as Session).query(sql)
  }
}
