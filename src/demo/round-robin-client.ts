/** Calls the instances of a service in turn. */
export class RoundRobinClient {
  readonly #urls: readonly string[]
  #turn = 0

  /** @param urls at least one */
  constructor(urls: readonly string[]) {
    this.#urls = urls
  }

  /** `fetch` from one instance. If nothing listens there, the call had no effect, so the next instance gets it. */
  async fetch(path: string, init?: RequestInit): Promise<Response> {
    const first = this.#turn++
    for (let tried = 1; ; tried++) {
      const url = this.#urls[(first + tried) % this.#urls.length]
      try {
        return await fetch(`${url}${path}`, init)
      } catch (error) {
        if (tried === this.#urls.length || !isConnectionRefused(error)) throw error
      }
    }
  }
}

function isConnectionRefused(error: unknown): boolean {
  const { cause } = error as { readonly cause?: { readonly code?: unknown } }
  return cause?.code === 'ECONNREFUSED'
}
