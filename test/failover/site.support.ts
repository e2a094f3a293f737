import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import pg from 'pg'
import { onTestFinished } from 'vitest'
import { Concordat, type RecoveryProblem } from '../../src/client/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import { LocalEtcd } from '../../src/demo/local-databases/index.ts'
import type { Finding } from '../../src/operator/doctor/index.ts'
import { concordat, LONG_TIMEOUT } from '../support/program.support.ts'
import { TestProcess } from '../support/test-process.support.ts'
import { until } from '../support/waiting.support.ts'
import { Forwarder } from './forwarder.support.ts'
import { PatroniCluster } from './patroni.support.ts'
import type { Answer, ShopLine, ShopOrders } from './shop.support.ts'

const SHOP = fileURLToPath(new URL('shop.support.ts', import.meta.url))

type Options = Pick<ShopOrders, 'witness' | 'synchronousFailover'>

/** Two clusters, each behind a forwarder. `orders` decides. */
export class Site {
  orders!: PatroniCluster
  payments!: PatroniCluster
  forwarders: readonly Forwarder[] = []
  #etcd: LocalEtcd | undefined
  #databases = 0

  async start(): Promise<void> {
    this.#etcd = await LocalEtcd.start()
    this.orders = new PatroniCluster('orders', this.#etcd.endpoints[0]!)
    this.payments = new PatroniCluster('payments', this.#etcd.endpoints[0]!)
    const start = async (cluster: PatroniCluster): Promise<Forwarder> => {
      await cluster.start()
      await cluster.query('CREATE ROLE app LOGIN')
      return Forwarder.before(cluster)
    }
    this.forwarders = await Promise.all([this.orders, this.payments].map(start))
  }

  async stop(): Promise<void> {
    await Promise.all(this.forwarders.map((forwarder) => forwarder.close()))
    await Promise.all([this.orders?.stop(), this.payments?.stop()])
    await this.#etcd?.stop()
  }

  /** An application with new databases. Its user has no special privileges. */
  async application(options: Options = {}): Promise<Application> {
    const database = `shop_${++this.#databases}`
    for (const cluster of [this.orders, this.payments]) {
      await cluster.query(`CREATE DATABASE ${database} OWNER app`)
      await cluster.query('SET ROLE app; CREATE TABLE items (txid uuid PRIMARY KEY)', database)
    }
    return new Application(this, database, options)
  }
}

/** The replicas of a shop, and all that they have printed. */
export class Application {
  readonly answers = new Map<string, Answer>()
  readonly warnings: string[] = []
  readonly problems: RecoveryProblem[] = []
  readonly #site: Site
  readonly #database: string
  readonly #options: Options & Pick<ShopOrders, 'ordersUrl' | 'paymentsUrl'>
  #replicas: readonly { readonly process: TestProcess; confirmed: number; isIdle: boolean }[] = []

  constructor(site: Site, database: string, options: Options) {
    const [ordersUrl = '', paymentsUrl = ''] = site.forwarders.map((forwarder) => forwarder.url(database))
    this.#site = site
    this.#database = database
    this.#options = { ...options, ordersUrl, paymentsUrl }
  }

  /** Starts a replica with each driver. */
  start(): void {
    this.#replicas = (['pg', 'postgres.js'] as const).map((driver) => {
      const replica = { process: TestProcess.ordered(SHOP, { ...this.#options, driver }), confirmed: 0, isIdle: false }
      createInterface({ input: replica.process.child.stdout }).on('line', (text) => {
        // A killed process may have written half a line.
        const { txid, answer, warning, problem, isIdle } = (text.endsWith('}') ? JSON.parse(text) : {}) as ShopLine
        if (txid && answer !== undefined) this.answers.set(txid, answer)
        if (answer === 'committed') replica.confirmed += 1
        if (warning !== undefined) this.warnings.push(warning)
        if (problem !== undefined) this.problems.push(problem)
        replica.isIdle ||= isIdle === true
      })
      return replica
    })
  }

  async kill(): Promise<void> {
    await Promise.all(this.#replicas.map(({ process }) => process.kill()))
  }

  /** Waits until each replica has confirmed this many more orders. */
  async confirms(count: number): Promise<void> {
    const goals = this.#replicas.map(({ confirmed }) => confirmed + count)
    await until('orders are confirmed', () => this.#replicas.every(({ confirmed }, at) => confirmed >= goals[at]!))
  }

  /** Ends the load. The replicas keep running. */
  async stopOrdering(): Promise<void> {
    for (const { process } of this.#replicas) process.child.stdin.write('\n')
    await until('the last orders have ended', () => this.#replicas.every(({ isIdle }) => isIdle))
  }

  answered(answer: Answer): readonly string[] {
    return [...this.answers.keys()].filter((txid) => this.answers.get(txid) === answer)
  }

  /** The txids of the prepared branches. */
  async prepared(): Promise<readonly string[]> {
    const sql = `SELECT split_part(gid, '_', 3) AS txid FROM pg_prepared_xacts WHERE database = current_database()`
    return (await this.#site.payments.query(sql, this.#database)).map(({ txid }) => String(txid)).sort()
  }

  /** The truth, by the application's own rows. */
  async data() {
    const itemsIn = async (cluster: PatroniCluster): Promise<ReadonlySet<string>> =>
      new Set((await cluster.query('SELECT txid FROM items', this.#database)).map(({ txid }) => String(txid)))
    const [orders, payments] = [await itemsIn(this.#site.orders), await itemsIn(this.#site.payments)]
    return {
      whole: new Set([...orders].filter((txid) => payments.has(txid))),
      onlyOrdered: [...orders].filter((txid) => !payments.has(txid)).sort(),
      onlyPaid: [...payments].filter((txid) => !orders.has(txid)).sort(),
    }
  }

  /** A replica in this process that has run none of the transactions. */
  observer(): Concordat {
    const { ordersUrl, paymentsUrl, witness = false, ...options } = this.#options
    const pools = [ordersUrl, paymentsUrl].map((url) => new pg.Pool({ connectionString: url }).on('error', () => {}))
    const [decideIn, payments] = ['orders', 'payments'].map((name, at) => postgres(pools[at]!, { name, witness }))
    const logger = { debug() {}, info() {}, warn() {}, error() {} }
    const observer = new Concordat({ decideIn: decideIn!, resources: [payments!], logger, ...options })
    onTestFinished(() => observer.close().then(async () => void (await Promise.all(pools.map((pool) => pool.end())))))
    return observer
  }

  async doctor(...flags: string[]): Promise<Record<string, Finding>> {
    const { ordersUrl, paymentsUrl } = this.#options
    const databases = ['--decide-in', `orders=${ordersUrl}`, '--resources', `payments=${paymentsUrl}`]
    const { stdout } = await concordat(['doctor', ...databases, ...LONG_TIMEOUT, ...flags, '--json'])
    return Object.fromEntries((JSON.parse(stdout).findings as Finding[]).map((finding) => [finding.what, finding]))
  }
}
