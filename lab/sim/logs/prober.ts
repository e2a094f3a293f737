import { type Prng, sleep } from '../../../src/base/index.ts'
import type { RemoteCoordinators } from '../../../src/client/index.ts'
import type { CoordinatorClient, Reply } from '../../../src/protocol/requests.ts'
import type { Process } from '../kernel/process.ts'
import { hostIn, networkIn } from '../network/subnets.ts'
import { Application } from '../workload/application.ts'
import { ObservedCoordinators } from '../workload/observed-coordinators.ts'
import type { BegunTransaction, SharedState } from './shared.ts'
import type { SimLog } from './sim-log.ts'

const ANSWER_MS = 300
/** An undecided transaction of this age is probably abandoned. */
const ABANDONED_MS = 700
/** How many of the latest transactions count as recent. */
const RECENT_COUNT = 12

/**
 * A caller that always talks to the same log, about the transactions of all logs. It inquires, requests aborts, and
 * sends late duplicates of commit requests and claims. So a log that wrongly owns a transaction soon acts on it.
 */
export class Prober extends Application {
  readonly #shared: SharedState
  readonly #log: SimLog

  constructor(shared: SharedState, log: SimLog) {
    super(shared, `${log.history.name}-prober`, hostIn(log.fleet.subnet, '127.0.5.1'))
    this.#shared = shared
    this.#log = log
  }

  protected async main(process: Process): Promise<void> {
    const { world, fleet, oracle, addresses, logs } = this.#shared
    const { random, clock } = process
    const network = networkIn(this.#log.fleet.subnet, process.network)
    const coordinators = this.connect(process, fleet.clusterId, { addresses, network })
    const port = new ObservedCoordinators({
      coordinators,
      oracle,
      by: this.name,
      now: () => world.nowMs,
      isLegacy: true,
    })
    const pauseMs = random.pick([30, 100, 600])
    while (this.#shared.isLoading && logs.running.includes(this.#log)) {
      if (random.chance(0.15)) void this.#repeatClaim(coordinators, random)
      else void this.#probe(port, random)
      await sleep(clock, random.below(2 * pauseMs))
    }
    process.exit()
  }

  async #probe(port: CoordinatorClient, random: Prng): Promise<void> {
    const { world, oracle } = this.#shared
    const { history } = this.#log
    const transaction = this.#choose(random)
    if (transaction === undefined) return
    const { txid } = transaction
    const [action, asked] = this.#ask(port, transaction, random)
    const reply = await asked
    const answer = reply.kind === 'outcome' ? reply.outcome.kind : reply.code
    world.note(this.name, `${action} of ${txid}: ${answer}`)
    if (!history.owns(txid)) world.mark(`${action} at another log: ${answer}`)
    if (reply.kind === 'outcome') oracle.logs.answered(history, txid, reply.outcome.kind)
  }

  #ask(port: CoordinatorClient, { txid, request }: BegunTransaction, random: Prng): readonly [string, Promise<Reply>] {
    const { clusterId } = this.#shared.fleet
    const action = random.pick(['commit', 'abort', 'inquiry'])
    if (action === 'commit' && request !== undefined) return [action, port.commit({ ...request, answerMs: ANSWER_MS })]
    if (action === 'abort')
      return [action, port.abort({ clusterId, txid, participant: undefined, branches: [] }, ANSWER_MS)]
    return ['inquiry', port.inquire({ clusterId, txid, settle: true }, ANSWER_MS)]
  }

  /** A transaction that this log could still decide, a recent one, or any. */
  #choose(random: Prng): BegunTransaction | undefined {
    const { world, transactions } = this.#shared
    const all = [...transactions.values()]
    const isAbandoned = ({ txid, begunMs }: BegunTransaction): boolean =>
      begunMs < world.nowMs - ABANDONED_MS && this.#log.history.mayDecide(txid)
    const abandoned = random.chance(0.4) ? all.filter(isAbandoned) : []
    const candidates = abandoned.length > 0 ? abandoned : random.chance(0.5) ? all.slice(-RECENT_COUNT) : all
    return candidates.length === 0 ? undefined : random.pick(candidates)
  }

  async #repeatClaim(coordinators: RemoteCoordinators, random: Prng): Promise<void> {
    const { claims } = this.#log
    if (claims.length === 0) return
    const { issuer, fromMs, beforeMs } = random.pick(claims.slice(-4 * RECENT_COUNT))
    const request = { clusterId: this.#shared.fleet.clusterId, issuer, fromMs, beforeMs }
    const first = await coordinators.claim({ ...request, logId: undefined }, ANSWER_MS)
    if (first.kind === 'claimed') await coordinators.claim({ ...request, logId: first.logId }, ANSWER_MS)
  }
}
