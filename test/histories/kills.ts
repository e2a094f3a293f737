import { setTimeout as pause } from 'node:timers/promises'
import type { Prng } from '../../src/base/index.ts'
import { Killer } from '../../src/demo/local-fleet/index.ts'
import type { Applications } from './applications.ts'
import type { HistoryProcesses } from './stage.ts'

const VICTIMS = ['participant', 'leader', 'application', 'majority'] as const
const DOWN_MS_MAX = 400
/** So long a leader without a majority gathers votes and can't decide: branches come to be in doubt. */
const UNDECIDED_MS = 150

export interface KillsParts {
  readonly stage: HistoryProcesses
  readonly applications: Applications
  /** How many slots there are. */
  readonly slots: number
  readonly prng: Prng
  /** Told before a signal is sent, and before a process is started again. */
  readonly onFault: (f: 'kill' | 'start', value: string) => void
}

/** Chooses what is killed: each kind of victim comes soon, in a random order. */
export class Kills {
  readonly counts = { participant: 0, leader: 0, application: 0, majority: 0 }
  readonly killer: Killer
  readonly #parts: KillsParts

  constructor(parts: KillsParts) {
    const { coordinators, participants } = parts.stage
    this.#parts = parts
    this.killer = new Killer({
      victims: [...coordinators.processes, ...participants],
      onFault: (fault, { name }) => parts.onFault(fault, name),
    })
  }

  /** Goes on until the killer is stopped. @param everyMs the mean time between two kills */
  start(everyMs: number): void {
    const { prng } = this.#parts
    let left: (typeof VICTIMS)[number][] = []
    this.killer.repeat(
      () => everyMs * (0.5 + prng.below(100) / 100),
      () => {
        if (left.length === 0) left = [...VICTIMS]
        const [victim = 'leader'] = left.splice(prng.below(left.length), 1)
        return this.#turn(victim)
      },
    )
  }

  async #turn(victim: (typeof VICTIMS)[number]): Promise<void> {
    const { stage, applications, slots, prng, onFault } = this.#parts
    if (victim === 'application') {
      const slot = prng.below(slots)
      onFault('kill', `application in slot ${slot}`)
      this.counts.application++
      await applications.kill(slot)
      return
    }
    const leader = await stage.coordinators.leaderProcess()
    const participant = prng.pick(stage.participants)
    // Without a leader there is none to kill: the next turn comes soon.
    if (victim === 'participant') await this.killer.bounce(participant, prng.below(DOWN_MS_MAX))
    else if (leader === undefined) return
    else if (victim === 'leader') await this.killer.bounce(leader, prng.below(DOWN_MS_MAX))
    else {
      // The participant comes back before them: those in doubt there must have their locks, and no coordinator can tell
      // them the outcome.
      const others = stage.coordinators.processes.filter((coordinator) => coordinator !== leader)
      await this.killer.kill(...others)
      await pause(UNDECIDED_MS)
      await this.killer.bounce(participant, prng.below(DOWN_MS_MAX))
      await pause(prng.below(DOWN_MS_MAX))
      await this.killer.start(...others)
    }
    this.counts[victim]++
  }
}
