import { silentLogger, sleep, type Txid } from '../../../src/base/index.ts'
import { Concordat, OutcomeUnknownError, type Transaction, TransactionAbortedError } from '../../../src/client/index.ts'
import type { Process } from '../kernel/process.ts'
import { SwitchedNetwork } from '../network/subnets.ts'
import { Application } from '../workload/application.ts'
import { isMistake } from '../workload/client-errors.ts'
import type { Place, PlaceClient } from '../workload/place.ts'
import { TransferRefusedError } from '../workload/transfer.ts'
import { MovingClient } from './moving-client.ts'
import type { SharedState } from './shared.ts'
import type { SimLog } from './sim-log.ts'

/** The chance that the process dies during a transaction. */
const DEATHS = 0.04

/** One run of an application's process. */
interface ApplicationRun {
  readonly process: Process
  readonly client: MovingClient
  readonly concordat: Concordat
  readonly places: readonly (readonly [Place, PlaceClient])[]
}

/** Transfers money between two databases with the production client, through whichever log its addresses lead to. */
export class MovingApplication extends Application {
  /** The log to which its addresses lead. */
  log: SimLog
  readonly #shared: SharedState
  readonly #isLegacy: boolean
  #run: ApplicationRun | undefined

  constructor(shared: SharedState, number: number, log: SimLog) {
    super(shared, `app-${number}`, `127.0.3.${number}`)
    this.#shared = shared
    this.#isLegacy = shared.isLegacy(number)
    this.log = log
  }

  /** Points its addresses at another log. The process survives, unless that would break an assumption of the model. */
  moveTo(log: SimLog): void {
    const { world } = this.#shared
    this.log = log
    if (this.#run === undefined) return
    const { process, client } = this.#run
    world.dispatch(process, () => {
      if (client.log === log) return
      world.note(this.name, `moves to ${log.history.name}`)
      if (!client.mayMoveTo(log)) return this.#restart(process, 20)
      world.mark(`client moves to ${client.log.family === log.family ? 'a raw copy' : 'another log'}`)
      if (client.hasUnconfirmedClaim) world.mark('client moves with an unconfirmed claim')
      client.moveTo(log)
    })
  }

  protected async main(process: Process): Promise<void> {
    const run = this.#open(process)
    this.#run = run
    const { durationMs, applications, transactions } = this.#shared.size
    const pauseMs = Math.round((durationMs * applications) / Math.max(1, transactions))
    for (;;) {
      await sleep(process.clock, process.random.below(2 * pauseMs + 1))
      if (!process.alive || !this.#shared.isLoading) return
      void this.#transfer(run)
    }
  }

  #open(process: Process): ApplicationRun {
    const { world, fleet, oracle, addresses, transactions, databases } = this.#shared
    const { clock, randomFill } = process
    const network = new SwitchedNetwork(process.network, this.log.fleet.subnet)
    const client = new MovingClient({
      coordinators: this.connect(process, fleet.clusterId, { addresses, network }),
      oracle,
      by: this.name,
      now: () => world.nowMs,
      isLegacy: this.#isLegacy,
      network,
      log: this.log,
      transactions,
    })
    const random = (): number => process.random.uint32() / 2 ** 32
    // A copy, because a client with the silent logger itself warns on stderr.
    const options = { decisionTimeoutMs: process.random.pick([300, 2_000]), logger: { ...silentLogger } }
    const concordat = Concordat.over(client, options, { clock, random, randomFill })
    return { process, client, concordat, places: databases.map((database) => [database, database.open(process)]) }
  }

  async #transfer(run: ApplicationRun): Promise<void> {
    const { process, concordat } = run
    const { world, oracle, transactions } = this.#shared
    const askedMs = world.nowMs
    let txid: Txid | undefined
    let heard: 'committed' | 'aborted' | 'unknown' = 'committed'
    try {
      await concordat.transaction({ timeoutMs: 2_000 }, (tx) => {
        txid = tx.txid
        return this.#work(run, tx)
      })
    } catch (thrown) {
      if (process.alive && isMistake(thrown)) world.fail('client', `${this.name}: ${thrown.stack ?? thrown.message}`)
      if (thrown instanceof TransactionAbortedError) world.mark(`application: aborted, ${thrown.reason}`)
      heard = thrown instanceof OutcomeUnknownError ? 'unknown' : 'aborted'
    }
    if (!process.alive || txid === undefined || !transactions.has(txid)) return
    world.note(this.name, `${txid} is ${heard}`)
    oracle.answers.heard(txid, { by: this.name, heard, askedMs })
    this.#shared.count(heard)
  }

  async #work({ process, client, places }: ApplicationRun, tx: Transaction): Promise<void> {
    const { world, oracle, logs, transactions } = this.#shared
    const { random, clock } = process
    const { txid } = tx
    if (!logs.admit(txid, client.log, this.#isLegacy)) throw new TransferRefusedError('it would break an assumption')
    const { moveCount } = client
    const hasClientMoved = (): boolean => client.moveCount > moveCount
    transactions.set(txid, { txid, begunMs: world.nowMs, hasClientMoved, request: undefined })
    const attempt = oracle.effects.began(txid, txid)
    for (const [index, [place, access]] of places.entries())
      await access.work(tx, txid, { place, account: random.below(place.accounts), amount: index * 2 - 1 }, attempt)
    if (random.chance(0.1)) await sleep(clock, random.below(600))
    oracle.answers.wantsCommit(txid)
    if (random.chance(DEATHS)) world.after(random.below(30) / 10, () => this.#restart(process, random.pick([10, 300])))
  }

  #restart(process: Process, downMs: number): void {
    if (!process.alive) return
    process.kill('killed')
    this.#shared.world.after(downMs, () => this.start())
  }
}
