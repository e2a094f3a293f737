import type { BranchIdentity, Resource } from '../../../src/databases/sql/index.ts'
import type { SimFleet } from '../fleet/fleet.ts'
import type { Process } from '../kernel/process.ts'
import type { Victim, WorkloadSize } from '../kernel/workload.ts'
import type { SimWorld } from '../kernel/world.ts'
import type { Ended } from '../oracle/index.ts'
import { BankDatabase } from '../workload/bank-database.ts'
import { calmBank } from '../workload/bank-plan.ts'
import { Workload } from '../workload/workload.ts'
import { LogSet } from './log-set.ts'
import { MovingApplication } from './moving-application.ts'
import { checkPrepared, endOrphans } from './orphans.ts'
import { Prober } from './prober.ts'
import type { BegunTransaction, SharedState } from './shared.ts'

const BANK = calmBank()
/** Many, because orphans keep their locks until the end of the run. */
const ACCOUNTS = 200
const RESOLVER_SESSIONS = 2
/** How often the prepared branches are compared with the logs. */
const LOOK_MS = 20

/** Transfers between two databases, while logs are lost, created, copied and restored (P9). */
export class LogsWorkload extends Workload implements SharedState {
  readonly logs: LogSet
  readonly databases: readonly BankDatabase[]
  readonly addresses: readonly string[]
  readonly transactions = new Map<string, BegunTransaction>()
  readonly applications: readonly MovingApplication[]
  readonly victims: readonly Victim[]

  constructor(world: SimWorld, fleet: SimFleet, size: WorkloadSize) {
    super(world, fleet, size)
    const { oracle } = this
    oracle.expectSeveralLogs()
    this.addresses = fleet.addresses
    this.logs = new LogSet({
      world,
      first: fleet,
      checks: oracle.logs,
      surroundings: this,
      onStart: (log) => new Prober(this, log).start(),
    })
    this.databases = BANK.databases.map(
      (options) => new BankDatabase(world, oracle, fleet.clusterId, { ...options, accounts: ACCOUNTS }),
    )
    this.applications = Array.from(
      { length: size.applications },
      (_, index) => new MovingApplication(this, index + 1, this.logs.at(0)!),
    )
    this.victims = [...this.databases, ...this.applications]
  }

  /** The oracle learns which log's resolver ends a branch. */
  resources(process: Process): readonly Resource<unknown>[] {
    const { history } = this.logs.running.find(({ fleet }) => fleet.nodes.some(({ name }) => name === process.name))!
    return this.databases.map((database) => {
      const resource = database.resource(process, RESOLVER_SESSIONS)
      const observed = (step: 'commit' | 'abort', how: Ended) => (identity: BranchIdentity) => {
        if (process.alive) this.oracle.logs.resolves(history, identity.txid, how)
        return resource.inDoubt[step](identity)
      }
      const ends = { commit: observed('commit', 'committed'), abort: observed('abort', 'aborted') }
      return { ...resource, inDoubt: { ...resource.inDoubt, ...ends } }
    })
  }

  override start(): void {
    super.start()
    new Prober(this, this.logs.at(0)!).start()
    this.#look()
  }

  unsettled(): readonly string[] {
    if (this.logs.isStarting) return ['a fleet is starting']
    const locked = this.#locked().map((row) => `${row} is locked`)
    return [...endOrphans(this), ...locked.slice(0, 1)]
  }

  checkEnd(): void {
    const { oracle } = this
    const found = this.databases.map((database) => database.found())
    oracle.effects.check(
      { effects: found.flatMap(({ effects }) => effects), accounts: found.flatMap(({ accounts }) => accounts) },
      BANK.openingBalance,
      { finalOf: (txid) => oracle.answers.finalOf(txid), isForced: () => false },
    )
    for (const [txid, outcome] of oracle.answers.finals()) oracle.logs.told(txid, outcome)
    oracle.checkAnswersAgainstBranches()
    oracle.checkFree(this.#locked())
  }

  #locked(): readonly string[] {
    return this.databases.flatMap((database) => database.locked())
  }

  #look(): void {
    checkPrepared(this)
    this.world.after(this.isLoading ? LOOK_MS : 50 * LOOK_MS, () => this.#look())
  }
}
