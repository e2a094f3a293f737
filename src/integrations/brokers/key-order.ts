import type { WaitingMessage } from '../../workflows/messages/index.ts'

// A broker may reject one message and accept the next. These functions keep a message back until the previous one with its key is stored.

/** Publishes the messages of each key one after the other, and different keys concurrently. */
export async function inKeyOrder(
  messages: readonly WaitingMessage[],
  publishOne: (message: WaitingMessage) => Promise<unknown>,
): Promise<void> {
  const latest = new Map<string, Promise<unknown>>()
  for (const message of messages) {
    const key = message.key ?? message.id
    const previous = latest.get(key) ?? Promise.resolve()
    latest.set(
      key,
      previous.then(() => publishOne(message)),
    )
  }
  await Promise.all(latest.values())
}

/**
 * Splits a batch into requests, which are sent one after the other.
 *
 * @param isAtomic whether the broker accepts or rejects two messages of one key together, if they are in the same request
 */
export function requestsOf(
  messages: readonly WaitingMessage[],
  isAtomic: (previous: WaitingMessage, next: WaitingMessage) => boolean,
): readonly (readonly WaitingMessage[])[] {
  const requests: WaitingMessage[][] = []
  const latest = new Map<string, { readonly message: WaitingMessage; readonly index: number }>()
  for (const message of messages) {
    const key = message.key ?? message.id
    const previous = latest.get(key)
    const index = previous === undefined ? 0 : previous.index + (isAtomic(previous.message, message) ? 0 : 1)
    latest.set(key, { message, index })
    requests[index] ??= []
    requests[index].push(message)
  }
  return requests
}
