/** The controllers that follow one signal. One listener serves them all, which avoids the leak warning for a signal with many listeners. */
class Followers extends Set<WeakRef<AbortController>> {
  handleEvent({ target }: Event): void {
    for (const follower of this) follower.deref()?.abort((target as AbortSignal).reason)
  }
}

const followersOf = new WeakMap<AbortSignal, Followers>()
const collected = new FinalizationRegistry<() => void>((forget) => forget())

/**
 * Aborts `controller` when `signal` fires, for as long as other code keeps the controller. An application may pass one signal to all its
 * calls, and `AbortSignal.any` of Node.js 20 keeps a reference in that signal for each call for ever.
 */
export function followSignal(signal: AbortSignal, controller: AbortController): void {
  if (signal.aborted) return controller.abort(signal.reason)
  const followers = followersOf.getOrInsertComputed(signal, () => new Followers())
  if (followers.size === 0) signal.addEventListener('abort', followers)
  const follower = new WeakRef(controller)
  followers.add(follower)
  collected.register(controller, () => {
    followers.delete(follower)
    // Node keeps a combined signal for as long as it has a listener.
    if (followers.size === 0) signal.removeEventListener('abort', followers)
  })
}
