/** The controllers that follow each signal. One listener serves them all, so many calls cause no warning of a leak. */
const followers = new WeakMap<AbortSignal, Set<WeakRef<AbortController>>>()
const collected = new FinalizationRegistry<() => void>((forget) => forget())

/**
 * Aborts `controller` when `signal` fires, for as long as other code keeps the controller. An application may pass one signal to all its
 * calls, and `AbortSignal.any` of Node.js 20 keeps a reference in that signal for each call for ever.
 */
export function followSignal(signal: AbortSignal, controller: AbortController): void {
  if (signal.aborted) return controller.abort(signal.reason)
  const all = followersOf(signal)
  const follower = new WeakRef(controller)
  all.add(follower)
  collected.register(controller, () => all.delete(follower))
}

function followersOf(signal: AbortSignal): Set<WeakRef<AbortController>> {
  const known = followers.get(signal)
  if (known !== undefined) return known
  const all = new Set<WeakRef<AbortController>>()
  followers.set(signal, all)
  signal.addEventListener('abort', () => {
    for (const follower of all) follower.deref()?.abort(signal.reason)
  })
  return all
}
