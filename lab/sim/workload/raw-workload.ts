import type { ParticipantClient } from '../../../src/coordinator/commit/index.ts'
import type { Process } from '../kernel/process.ts'
import type { Victim } from '../kernel/workload.ts'
import { ParticipantChannels } from './participant-channels.ts'
import { RawClient } from './raw-client.ts'
import { ScriptedParticipant } from './scripted-participant.ts'
import { Workload } from './workload.ts'

const PARTICIPANTS = 3

/** Clients that use the protocol directly at a high rate, and scripted participants. */
export class RawWorkload extends Workload {
  readonly #participants = Array.from({ length: PARTICIPANTS }, (_, index) => new ScriptedParticipant(this, index + 1))
  readonly #clients = Array.from(
    { length: this.size.applications },
    (_, index) => new RawClient(this, this.#participants, index + 1),
  )
  readonly victims: readonly Victim[] = [...this.#participants, ...this.#clients]

  resources(): readonly [] {
    return []
  }

  participantClient(process: Process): ParticipantClient {
    return new ParticipantChannels(process, new Map(this.#participants.map(({ name, address }) => [name, address])))
  }

  unsettled(): readonly string[] {
    const reasons: string[] = []
    for (const { name, unsettledCount } of this.#clients) {
      if (unsettledCount > 0) reasons.push(`${name} waits for ${unsettledCount} outcomes`)
    }
    for (const { name, inDoubtCount } of this.#participants) {
      if (inDoubtCount > 0) reasons.push(`${name} is in doubt about ${inDoubtCount} branches`)
    }
    return reasons
  }

  checkEnd(): void {
    const { oracle } = this
    oracle.checkAnswersAgainstBranches()
    oracle.checkContradicted()
    oracle.checkFree([])
    this.checkCoordinators()
  }
}
