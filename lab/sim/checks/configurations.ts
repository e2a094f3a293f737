import type { NodeId } from '../../../src/base/index.ts'
import { type Configuration, decodeConfiguration, type RaftEffect } from '../../../src/consensus/raft/index.ts'
import { type Entry, EntryKind } from '../../../src/protocol/raft-messages.ts'
import type { CheckWorld } from './check-world.ts'

/** Groups of voters. Each decision needs a majority of every group. */
export type Majorities = readonly (readonly NodeId[])[]

/**
 * Tracks which configurations are or may come into force, from the effects of all cores. Checks that each is a valid
 * successor of the one before: then their quorums overlap, and no two can decide independently (thesis §4.1, §4.3).
 */
export class Configurations {
  readonly #world: Pick<CheckWorld, 'fail'>
  #inForce: Majorities
  /** The configuration in force, as it will be when the learners that are being rebuilt can vote again. */
  #whenRebuilt: Majorities = []
  #index: number
  /** The entry that last changed the voters. */
  #changedAt = 0
  /** Configurations that a node wrote to its log after the newest applied one. Each may still be committed. */
  readonly #written = new Map<string, { readonly index: number; readonly majorities: Majorities }>()

  constructor(world: Pick<CheckWorld, 'fail'>, voters: readonly NodeId[], index = 0) {
    this.#world = world
    this.#index = index
    this.#inForce = [voters]
  }

  look(effect: RaftEffect): void {
    if (effect.kind === 'write') for (const entry of effect.entries) this.#wrote(entry)
    else if (effect.kind === 'configurationChanged') this.#applied(effect.index, effect.configuration)
  }

  /**
   * The voters of the newest configuration that any node applied. For a joint one, first the new voters, then the old
   * ones.
   */
  get inForce(): Majorities {
    return this.#inForce
  }

  /**
   * Every set of voters that counts now or may count soon. A leader gives a rebuilt learner its vote back without
   * knowing which faults will follow.
   */
  get all(): Majorities {
    const written = [...this.#written.values()].flatMap(({ majorities }) => majorities)
    return [...this.#inForce, ...this.#whenRebuilt, ...written]
  }

  /** An operator is notified that the change at `index` is done. Only a later entry proves that a quorum knows of new voters. */
  reportedDone(index: number): void {
    if (index === this.#changedAt && index === this.#index)
      this.#world.fail('confirmedChange', `the change at ${index} is called done before it is confirmed`)
  }

  #wrote({ index, term, kind, data }: Entry): void {
    if (kind !== EntryKind.configuration || index <= this.#index) return
    const { configuration } = decodeConfiguration(data)
    const majorities = [...majoritiesOf(configuration), ...majoritiesWhenRebuilt(configuration)]
    this.#written.set(`${index}:${term}`, { index, majorities })
  }

  #applied(index: number, configuration: Configuration): void {
    if (index < this.#index) return
    const next = majoritiesOf(configuration)
    if (index > this.#index && !mayFollow(this.#inForce, next)) {
      const what = `the voters ${JSON.stringify(next)} at ${index} follow on ${JSON.stringify(this.#inForce)}`
      this.#world.fail('neighbouringConfigurations', what)
    }
    if (JSON.stringify(next) !== JSON.stringify(this.#inForce)) this.#changedAt = index
    this.#index = index
    this.#inForce = next
    this.#whenRebuilt = majoritiesWhenRebuilt(configuration)
    for (const [key, written] of this.#written) if (written.index <= index) this.#written.delete(key)
  }
}

/**
 * The next configuration has one voter more or less, or enters a joint change from its old voters, or leaves it to its
 * new ones.
 */
function mayFollow([voters = [], outgoing]: Majorities, [next = [], nextOutgoing]: Majorities): boolean {
  if (outgoing !== undefined)
    return nextOutgoing === undefined ? same(voters, next) : same(voters, next) && same(outgoing, nextOutgoing)
  if (nextOutgoing !== undefined) return same(voters, nextOutgoing)
  return difference(voters, next) + difference(next, voters) <= 1
}

function same(one: readonly NodeId[], other: readonly NodeId[]): boolean {
  return difference(one, other) + difference(other, one) === 0
}

/** The number of nodes in `one` that are not in `other`. */
function difference(one: readonly NodeId[], other: readonly NodeId[]): number {
  return one.filter((voter) => !other.includes(voter)).length
}

function majoritiesWhenRebuilt({ voters, rebuilding }: Configuration): Majorities {
  return rebuilding.length === 0 ? [] : [[...voters, ...rebuilding]]
}

function majoritiesOf({ voters, votersOutgoing }: Configuration): Majorities {
  return votersOutgoing.length === 0 ? [voters] : [voters, votersOutgoing]
}
