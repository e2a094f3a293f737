import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import type { FailpointName } from '../../src/base/index.ts'
import type { ResolveReport, TransactionOptions, TransactionOutcome } from '../../src/client/index.ts'
import { testFolder } from '../support/fixtures.support.ts'
import { javascriptOf } from '../support/javascript.support.ts'
import { TestProcess } from '../support/test-process.support.ts'
import { until } from '../support/waiting.support.ts'
import type { Failure, Line, Orders, Request, Statement } from './application.support.ts'
import type { Deployment } from './deployment.support.ts'

const PROGRAM = fileURLToPath(new URL('application.support.ts', import.meta.url))

/** Inserts a row with this id in each database. */
export function booking(id: number, databases: readonly string[] = ['hotels', 'flights']): readonly Statement[] {
  return databases.map((name) => [name, `INSERT INTO bookings (id) VALUES (${id})`])
}

/** A replica of the deployment's application, in a process that is killed with the test. */
export class ReplicaProcess {
  readonly process: TestProcess
  readonly warnings: string[] = []
  readonly #crashPoint = join(testFolder(), 'crash-point')
  readonly #waiting = new Map<number, (line: Line) => void>()

  /** @param orders its `urls` are added to those of the deployment, or replace them */
  constructor({ driver, flightsUrl, hotelsUrl }: Deployment, orders: Partial<Orders> = {}) {
    const urls = { flights: flightsUrl, hotels: hotelsUrl, ...orders.urls }
    const env = { CONCORDAT_FAILPOINT_FILE: this.#crashPoint, CONCORDAT_FAILPOINT_CONSENT: 'this-process-may-die' }
    const all: Orders = { ...orders, urls, usesPostgresJs: driver === 'postgres.js' }
    this.process = TestProcess.node([javascriptOf(PROGRAM), JSON.stringify(all)], { env })
    createInterface({ input: this.process.child.stdout }).on('line', (text) => {
      const line = JSON.parse(text) as Line
      if (line.warning !== undefined) this.warnings.push(line.warning)
      else this.#waiting.get(line.id!)?.(line)
    })
    this.process.child.on('exit', (code) => {
      if (!code) return
      const failure = { message: `the replica exited with code ${code}` } as Failure
      for (const answer of this.#waiting.values()) answer({ failure })
    })
  }

  /** @returns the txid @throws Failure */
  transaction(statements: readonly Statement[], options: TransactionOptions = {}): Promise<string> {
    return this.ask({ kind: 'transaction', statements, options })
  }

  book(id: number, options?: TransactionOptions): Promise<string> {
    return this.transaction(booking(id), options)
  }

  outcome(txid: string): Promise<TransactionOutcome> {
    return this.ask({ kind: 'outcome', txid })
  }

  resolve(): Promise<ResolveReport> {
    return this.ask({ kind: 'resolve' })
  }

  /** Stays pending if the process is killed, and rejects if it crashes. */
  ask<T>(request: Request): Promise<T> {
    const id = this.#waiting.size
    const answer = new Promise<T>((resolve, reject) =>
      this.#waiting.set(id, ({ value, failure }) => (failure === undefined ? resolve(value as T) : reject(failure))),
    )
    // A test may look at the answer much later.
    answer.catch(() => {})
    this.process.child.stdin.write(`${JSON.stringify({ id, ...request })}\n`)
    return answer
  }

  /** The process sends itself SIGKILL or SIGSTOP when it next reaches the point. @returns the txid there */
  async reach(point: FailpointName, action: 'die' | 'stall'): Promise<string> {
    const taken = `${this.#crashPoint}.taken`
    rmSync(taken, { force: true })
    writeFileSync(this.#crashPoint, `${point} ${action}`)
    const found = await until(`the replica reaches ${point}`, () =>
      existsSync(taken) ? /"txid":"(.*?)".*\n/.exec(readFileSync(taken, 'utf8'))?.[1] : undefined,
    )
    if (action === 'die') await this.process.outputAt('SIGKILL')
    return found
  }

  /** Runs a transaction, and dies in it. @returns its txid */
  async dieAt(point: FailpointName, statements: readonly Statement[]): Promise<string> {
    return (await this.#runUntil(point, 'die', statements, {})).txid
  }

  /** Runs a transaction, and stalls in it. `resume` returns the transaction's result. */
  async stallAt(
    point: FailpointName,
    statements: readonly Statement[],
    options: TransactionOptions = {},
  ): Promise<{ readonly txid: string; resume(): Promise<string> }> {
    const { txid, result } = await this.#runUntil(point, 'stall', statements, options)
    return { txid, resume: () => this.resume(result) }
  }

  stall(): void {
    this.process.child.kill('SIGSTOP')
  }

  /** Repeats SIGCONT until `result` settles, because the first one may overtake the process's own SIGSTOP. */
  resume<T>(result: Promise<T>): Promise<T> {
    const timer = setInterval(() => this.process.child.kill('SIGCONT'), 20)
    return result.finally(() => clearInterval(timer))
  }

  /** On a busy machine, a transaction may time out or be presumed aborted before it reaches the point. Then it is repeated. */
  async #runUntil(
    point: FailpointName,
    action: 'die' | 'stall',
    statements: readonly Statement[],
    options: TransactionOptions,
  ): Promise<{ readonly txid: string; readonly result: Promise<string> }> {
    const reached = this.reach(point, action)
    for (;;) {
      const result = this.transaction(statements, options)
      const missed = result.then(
        () => Promise.reject(new Error(`the transaction committed without reaching ${point}`)),
        (failure: Failure) => (failure.retryable === true ? undefined : Promise.reject(failure)),
      )
      const txid = await Promise.race([reached, missed])
      if (txid !== undefined) return { txid, result }
    }
  }
}
