import { AsyncResource } from 'node:async_hooks'
import type { IncomingMessage } from 'node:http'
import type { JoinedTransaction } from '../../client/index.ts'

type Listener = ((...args: unknown[]) => void) & { readonly listener?: unknown }

/** Each is emitted at most once, so a wrapped `once` listener need not remove itself. */
const FINAL_EVENTS = ['end', 'aborted', 'error', 'close'] as const

const bound = new WeakSet<IncomingMessage>()

/**
 * Runs `proceed`, and the listeners of `request`, in the call's transaction.
 *
 * P10: Node emits a request's events in the context of its socket, and body parsers such as multer continue the route from a listener. Its
 * writes would commit by themselves. That includes `close`, on which `pipeline()` calls back.
 */
export function continueIn(joined: JoinedTransaction, request: IncomingMessage, proceed: () => unknown): unknown {
  if (!bound.has(request)) {
    bound.add(request)
    keepEarlierListenersOutside(request)
    const { emit } = request
    request.emit = (...args: unknown[]): boolean => joined.call(() => Reflect.apply(emit, request, args) as boolean)
  }
  return joined.call(proceed)
}

/** They belong to earlier middleware, such as an access log. With `listener`, Node finds a wrapper when its original is removed. */
function keepEarlierListenersOutside(request: IncomingMessage): void {
  for (const event of FINAL_EVENTS) {
    for (const earlier of request.rawListeners(event) as Listener[]) {
      const wrapper = Object.assign(AsyncResource.bind(earlier), { listener: earlier.listener ?? earlier })
      request.off(event, earlier).on(event, wrapper)
    }
  }
}
