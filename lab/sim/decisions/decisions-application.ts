import { type ClusterId, sleep, type Txid } from '../../../src/base/index.ts'
import type { RemoteCoordinators } from '../../../src/client/index.ts'
import type { Reply } from '../../../src/protocol/requests.ts'
import type { BranchRecord } from '../../../src/protocol/transaction.ts'
import type { Process } from '../kernel/process.ts'
import { Application } from '../workload/application.ts'
import { ClaimedTxids } from '../workload/claimed-txids.ts'
import type { Workload } from '../workload/workload.ts'
import { participantOf } from './decisions-resource.ts'
import { BRANCHES, type DecisionRecord } from './record.ts'

/** How long to wait for an answer before asking again. */
const PATIENCE_MS = 5_000

const PREPARED: readonly BranchRecord[] = BRANCHES.map((branch) => ({
  branch,
  kind: 'local',
  participant: participantOf(branch),
  vote: 'commit',
  evidence: undefined,
}))

/**
 * An application that may die and restart. After a restart it first asks for the outcomes of its earlier transactions.
 */
export class DecisionsApplication extends Application {
  readonly records: DecisionRecord[] = []
  /** The records of all applications, which stand for the databases. */
  readonly #all: Map<Txid, DecisionRecord>
  #begunCount = 0

  constructor(workload: Workload, all: Map<Txid, DecisionRecord>, number: number) {
    super(workload, `app-${number}`, `127.0.3.${number}`)
    this.#all = all
  }

  protected async main(process: Process): Promise<void> {
    const { durationMs, applications, transactions } = this.workload.size
    const pauseMs = (durationMs * applications) / Math.max(1, transactions)
    const port = this.connect(process, undefined)
    const txids = new ClaimedTxids(this.workload, process, port)
    for (const record of this.records) if (!record.settled) void this.#settle(process, port, record)
    while (this.workload.isLoading && this.#begunCount < Math.ceil(transactions / applications)) {
      await sleep(process.clock, process.random.below(2 * pauseMs + 1))
      if (!process.alive) return
      this.#begunCount += 1
      txids.next((txid) => {
        const record: DecisionRecord = { txid, told: undefined, settled: false, ended: [undefined, undefined] }
        this.records.push(record)
        this.#all.set(txid, record)
        void this.#decide(process, port, record, this.workload.fleet.clusterId)
      })
    }
  }

  async #decide(
    process: Process,
    port: RemoteCoordinators,
    record: DecisionRecord,
    clusterId: ClusterId,
  ): Promise<void> {
    const { txid } = record
    const reply = process.random.chance(0.85)
      ? await port.commit({ clusterId, txid, timeoutMs: PATIENCE_MS, branches: PREPARED })
      : await port.abort({ clusterId, txid, participant: undefined, branches: PREPARED }, PATIENCE_MS)
    if (process.alive && this.#take(record, reply)) this.#acknowledge(port, record, txid)
    else if (process.alive) await this.#settle(process, port, record)
  }

  async #settle(process: Process, port: RemoteCoordinators, record: DecisionRecord): Promise<void> {
    const { clusterId } = this.workload.fleet
    const { txid } = record
    for (;;) {
      const reply = await port.inquire({ clusterId, txid, settle: true }, PATIENCE_MS)
      if (!process.alive) return
      if (this.#take(record, reply)) break
      await sleep(process.clock, 50)
    }
    this.#acknowledge(port, record, txid)
  }

  /** Processes an answer to a living application. Returns whether it is final. */
  #take(record: DecisionRecord, reply: Reply): boolean {
    if (reply.kind === 'refused') {
      this.workload.count('unknown')
      this.workload.oracle.refused(record.txid, reply.code)
      return false
    }
    const { kind } = reply.outcome
    if (kind !== 'committed' && kind !== 'aborted') return kind === 'forgotten'
    if (record.told === undefined) this.workload.count(kind)
    else if (record.told !== kind)
      this.workload.world.fail('P2', `${record.txid} was ${record.told} and is now ${kind}`)
    record.told = kind
    return true
  }

  #acknowledge(port: RemoteCoordinators, record: DecisionRecord, txid: Txid): void {
    for (const branch of BRANCHES) {
      const how = record.ended[branch]
      // A forgotten transaction was aborted, or another process ended and acknowledged it.
      const told = record.told ?? how ?? 'aborted'
      if (how !== undefined && how !== told)
        this.workload.world.fail('P1', `${txid} was ${told}, and a branch is ${how}`)
      record.ended[branch] = told
    }
    port.ack(txid, BRANCHES)
    record.settled = true
  }
}
