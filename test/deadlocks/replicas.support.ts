import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import type { LocalServer } from '../../src/demo/local-databases/index.ts'
import { connect, type Driver, isPostgres, type Servers } from '../deciding-database/deployment.support.ts'
import { TestProcess } from '../support/test-process.support.ts'
import { until } from '../support/waiting.support.ts'
import type { Failure, Line, Orders, Shard, Step } from './application.support.ts'

const PROGRAM = fileURLToPath(new URL('application.support.ts', import.meta.url))

/** A shard, and the id of one of its bookings. */
export type Row = readonly [Shard, number]

/** A transaction has survived if it got all its locks. */
export type Ending = 'survived' | Failure

/** A new database with the bookings 0 to 9, by default on the test file's server for this driver. */
export async function createShard(servers: Servers, driver: Driver, name: string, on?: LocalServer): Promise<Shard> {
  const server = on ?? (await (isPostgres(driver) ? servers.preparing() : servers.deciding(driver)))
  const url = await servers.database(driver, server)
  const { query } = connect(driver, url, name)
  if (!isPostgres(driver)) await query('SET GLOBAL innodb_lock_wait_timeout = 600')
  await query(`INSERT INTO bookings VALUES ${Array.from({ length: 10 }, (_, id) => `(${id}, 0)`).join()}`)
  return { name, driver, url }
}

/** Resolves when this many statements that lock a booking run in the shard. It leaves InnoDB's own views to the replicas. */
export async function untilWaiting({ driver, url, name }: Shard, count: number): Promise<void> {
  const { query } = connect(driver, url, name, 1)
  const sql = isPostgres(driver)
    ? "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"
    : "SELECT 1 FROM information_schema.processlist WHERE db = DATABASE() AND info LIKE 'UPDATE bookings%'"
  await until(`${count} statements wait in ${name}`, async () => (await query(sql)).length === count)
}

/** A replica in a process that is killed with the test. Only deadlock detection ends its waits within ten minutes. */
export class Replica {
  readonly process: TestProcess
  readonly warnings: string[] = []
  readonly #answers: ((line: Line) => void)[] = []
  #transactions = 0

  constructor(orders: Orders) {
    this.process = TestProcess.ordered(PROGRAM, orders)
    createInterface({ input: this.process.child.stdout }).on('line', (text) => {
      const line = JSON.parse(text) as Line
      if (line.warning !== undefined) this.warnings.push(line.warning)
      else this.#answers[line.id!]!(line)
    })
  }

  /** Begins a transaction that holds these rows. */
  async begin(...rows: readonly Row[]): Promise<Transaction> {
    const tx = this.#transaction()
    await tx.lock(...rows)
    return tx
  }

  /** A whole transaction. If it has survived, it is committed. */
  async run(...rows: readonly Row[]): Promise<Ending> {
    const tx = this.#transaction()
    const ending = await tx.finish(...rows)
    return tx.isPresumedAborted ? this.run(...rows) : ending
  }

  #transaction(): Transaction {
    const tx = this.#transactions++
    return new Transaction(
      (statements) =>
        new Promise((resolve) => {
          const step: Step = { id: this.#answers.push(resolve) - 1, tx, statements }
          this.process.child.stdin.write(`${JSON.stringify(step)}\n`)
        }),
    )
  }
}

export class Transaction {
  txid = ''
  /** On a busy machine, recovery may abort a commit that stalls. */
  isPresumedAborted = false
  readonly #send: (statements: Step['statements']) => Promise<Line>

  constructor(send: (statements: Step['statements']) => Promise<Line>) {
    this.#send = send
  }

  /** Updates the rows at the same time. @throws Failure */
  async lock(...rows: readonly Row[]): Promise<void> {
    const statements = rows.map(
      ([{ name }, id]) => [name, `UPDATE bookings SET guest = guest + 1 WHERE id = ${id}`] as const,
    )
    const { txid = this.txid, failure } = await this.#send(statements)
    this.txid = txid
    if (failure !== undefined) throw failure
  }

  /** Updates the rows in this order, and commits. */
  async finish(...rows: readonly Row[]): Promise<Ending> {
    try {
      for (const row of rows) await this.lock(row)
      await this.lock()
      return 'survived'
    } catch (failure) {
      this.isPresumedAborted = (failure as Failure).reason === 'presumed'
      return this.isPresumedAborted ? 'survived' : (failure as Failure)
    }
  }
}
