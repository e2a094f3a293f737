import type { ParticipantClient } from '../../coordinator/index.ts'
import type { Process } from '../kernel/process.ts'
import type { FleetView, Victim, Workload, WorkloadSize } from '../kernel/workload.ts'
import type { SimWorld } from '../kernel/world.ts'
import { Oracle } from '../oracle/index.ts'
import { ParticipantChannels } from './participant-channels.ts'
import { RawClient, type RawWork } from './raw-client.ts'
import { ScriptedParticipant } from './scripted-participant.ts'

const PARTICIPANTS = 3
/** Transactions per transaction of the other workloads, because one here costs half as much. */
const RATE = 2

/** Clients that use the protocol directly at a high rate, and scripted participants. See Workload. */
export class RawWorkload implements Workload, RawWork {
  readonly world: SimWorld
  readonly fleet: FleetView
  readonly oracle: Oracle
  readonly participants: readonly ScriptedParticipant[]
  readonly victims: readonly Victim[]
  readonly #size: WorkloadSize
  readonly #clients: readonly RawClient[]
  readonly #tally: Record<string, number> = {}
  #loading = true

  constructor(world: SimWorld, fleet: FleetView, size: WorkloadSize) {
    this.world = world
    this.fleet = fleet
    this.#size = size
    this.oracle = new Oracle(world)
    this.participants = Array.from({ length: PARTICIPANTS }, (_, index) => new ScriptedParticipant(this, index + 1))
    const quota = Math.ceil((RATE * size.transactions) / size.applications)
    this.#clients = Array.from({ length: size.applications }, (_, index) => new RawClient(this, index + 1, quota))
    this.victims = [...this.participants, ...this.#clients]
  }

  get isLoading(): boolean {
    return this.#loading
  }

  get isCalm(): boolean {
    return this.#size.calm === true
  }

  get pauseMs(): number {
    const { durationMs, applications, transactions } = this.#size
    return Math.max(1, Math.round((durationMs * applications) / Math.max(1, RATE * transactions)))
  }

  readonly resources = (): readonly [] => []

  readonly participantClient = (process: Process): ParticipantClient =>
    new ParticipantChannels(process, new Map(this.participants.map(({ name, address }) => [name, address])))

  readonly tally = (): Readonly<Record<string, number>> => this.#tally

  count(what: string): void {
    this.#tally[what] = (this.#tally[what] ?? 0) + 1
  }

  start(): void {
    for (const participant of this.participants) participant.restart()
    for (const client of this.#clients) client.restart()
  }

  stopLoad(): void {
    this.#loading = false
  }

  unsettled(): readonly string[] {
    const reasons: string[] = []
    for (const { name, unsettledCount } of this.#clients) {
      if (unsettledCount > 0) reasons.push(`${name} waits for ${unsettledCount} outcomes`)
    }
    for (const { name, inDoubtCount } of this.participants) {
      if (inDoubtCount > 0) reasons.push(`${name} is in doubt about ${inDoubtCount} branches`)
    }
    return reasons
  }

  checkStep(): void {}

  checkEnd(): void {
    const { oracle } = this
    oracle.checkAnswersAgainstBranches()
    oracle.checkContradicted()
    oracle.checkFree([])
    for (const { nodeId, knowledge } of this.fleet.coordinators()) {
      for (const [txid, outcome] of oracle.answers.finals()) {
        const { kind } = knowledge(txid)
        if ((kind === 'committed' || kind === 'aborted') && kind !== outcome) {
          this.world.fail('P3', `a client heard "${outcome}" of ${txid}, and node ${nodeId} says "${kind}"`)
        }
      }
    }
  }
}
