import type { RaftMessage } from '../../../src/protocol/raft-messages.ts'
import type { CheckWorld } from './check-world.ts'

/**
 * Checks a leader's answer to a forwarded read: its index covers everything that any node had applied when the request
 * was sent (thesis §6.4). A caller notices a lower index only while its node lags behind; this check notices it always.
 */
export class ReadIndexes {
  readonly #world: Pick<CheckWorld, 'fail'>
  /** The lowest correct answer to each request, by sender and key. */
  readonly #floors = new Map<string, number>()

  constructor(world: Pick<CheckWorld, 'fail'>) {
    this.#world = world
  }

  /** @param committedIndex the highest index that any node has applied */
  sent(message: RaftMessage, committedIndex: number): void {
    if (message.kind === 'readIndex') {
      const key = `${message.from}:${message.readKey}`
      // A node in doubt repeats its request under the same key, and the answer to the first one will do.
      this.#floors.getOrInsert(key, committedIndex)
    } else if (message.kind === 'readIndexResponse' && message.granted) {
      const { from, to, readKey, index } = message
      const floor = this.#floors.get(`${to}:${readKey}`) ?? 0
      if (index >= floor) return
      this.#world.fail(
        'readIndex',
        `node ${from} lets node ${to} read at ${index}, which asked when ${floor} was applied`,
      )
    }
  }
}
