// Two replicas of an application share a deciding database. They follow docs/operating/upgrade.md under load.
import { expect, test } from 'vitest'
import type { Step } from './application.support.ts'
import { ApplicationProcess } from './application-process.support.ts'
import { Bookings } from './bookings.support.ts'
import { Messages } from './messages.support.ts'
import type { Release } from './releases.support.ts'

type Slot = 0 | 1

/** There are only two replicas, so the survivor must be the one that finishes what a killed replica leaves behind. */
class Replicas {
  readonly #bookings: Bookings
  readonly #messages: Messages
  readonly #running: [ApplicationProcess, ApplicationProcess]

  private constructor(bookings: Bookings, messages: Messages, running: [ApplicationProcess, ApplicationProcess]) {
    this.#bookings = bookings
    this.#messages = messages
    this.#running = running
  }

  static async start(release: Release, bookings: Bookings, messages: Messages): Promise<Replicas> {
    const start = () => ApplicationProcess.start(release, bookings)
    const replicas = new Replicas(bookings, messages, await Promise.all([start(), start()]))
    await replicas.#progress(...replicas.#running)
    return replicas
  }

  /** Shuts a replica down gracefully, and starts `successor` in its place. */
  async replace(slot: Slot, successor: Release): Promise<void> {
    await this.#running[slot].close()
    await this.#start(slot, successor)
  }

  /** Kills a replica in the middle of a commit, and starts `successor` once the survivor has finished that transaction. */
  async kill(slot: Slot, before: Step, successor: Release): Promise<void> {
    const [victim, survivor] = [this.#running[slot], this.#running[1 - slot]!]
    const { txid, abandon } = await victim.stallBefore(before)
    await abandon()
    expect(await survivor.outcome(txid)).toBe(before === 'commit' ? 'committed' : 'aborted')
    expect(await survivor.outcome(victim.committed[0]!)).toBe('committed')
    await this.#start(slot, successor)
  }

  async pause(): Promise<void> {
    await Promise.all(this.#running.map((replica) => replica.pause()))
  }

  async #start(slot: Slot, release: Release): Promise<void> {
    // The survivor becomes the publisher, and so publishes the messages of the new replica.
    await this.#progress(this.#running[1 - slot]!)
    this.#running[slot] = await ApplicationProcess.start(release, this.#bookings)
    await this.#progress(...this.#running)
  }

  /** Waits until these replicas have made more bookings, and their messages are handled. */
  async #progress(...replicas: readonly ApplicationProcess[]): Promise<void> {
    await Promise.all(replicas.map((replica) => replica.progress()))
    for (const { committed } of replicas) await this.#messages.handled(committed.at(-1)!)
  }
}

test('replicas with a deciding database are upgraded and rolled back under load, and each release recovers the other’s branches and messages', {
  tags: ['slow', 'mariadb', 'previous-release'],
}, async () => {
  const bookings = await Bookings.start()
  const messages = await Messages.create(bookings)
  // The previous release creates the tables.
  const replicas = await Replicas.start('previous', bookings, messages)

  // Upgrade. The current release recovers from both crashes of the previous one.
  await replicas.replace(0, 'current')
  await replicas.kill(1, 'commit', 'previous')
  await replicas.kill(1, 'decide', 'current')

  // Roll back. The previous release recovers from both crashes of the current one.
  await replicas.replace(0, 'previous')
  await replicas.kill(1, 'commit', 'current')
  await replicas.kill(1, 'decide', 'previous')

  await replicas.pause()
  await bookings.audit()
  await messages.audit()
  expect(await messages.hasCrossed('previous', 'current')).toBe(true)
  expect(await messages.hasCrossed('current', 'previous')).toBe(true)
})
