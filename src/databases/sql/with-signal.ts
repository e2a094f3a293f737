/** Waits for `work` until `signal` fires. @throws the signal's reason when it fires first */
export function withSignal<T>(work: () => Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) return reject(signal.reason)
    const stop = (): void => reject(signal?.reason)
    signal?.addEventListener('abort', stop)
    work()
      .then(resolve, reject)
      .finally(() => signal?.removeEventListener('abort', stop))
  })
}
