/** Receives a result; undefined if there is none. */
export type OnResult<Result> = (result: Result | undefined) => void

interface Flight<Result> {
  readonly askers: Map<object, OnResult<Result>>
  /** The work of the last caller that asked while earlier work was running. */
  later: Work<Result> | undefined
}

type Work<Result> = () => Promise<Result | undefined>

/**
 * Does one piece of work per key at a time, and gives its result to all callers that asked meanwhile. If there is no
 * result but a caller asked meanwhile, the work is repeated once: what it lacked, such as a free session, may be
 * available now.
 */
export class SingleFlight<Result> {
  readonly #flights = new Map<string, Flight<Result>>()
  readonly #running = new Set<Promise<void>>()

  /**
   * Starts `work`, unless earlier work for the key is running.
   *
   * @param asker gets one reply, however often it asks: the coordinators repeat a message until they have an answer
   * @param work never rejects
   */
  ask(key: string, asker: object, reply: OnResult<Result>, work: Work<Result>): void {
    const flight = this.#flights.get(key)
    if (flight === undefined) return this.#start(key, { askers: new Map([[asker, reply]]), later: undefined }, work)
    flight.askers.getOrInsert(asker, reply)
    flight.later = work
  }

  /** Forgets an asker that does not wait any longer. */
  withdraw(key: string, asker: object): void {
    this.#flights.get(key)?.askers.delete(asker)
  }

  /** Resolves when no work is running. */
  async idle(): Promise<void> {
    while (this.#running.size > 0) await Promise.all(this.#running)
  }

  #start(key: string, flight: Flight<Result>, work: Work<Result>): void {
    this.#flights.set(key, flight)
    const running = work().then((result) => {
      this.#running.delete(running)
      const { askers, later } = flight
      if (result === undefined && later !== undefined && askers.size > 0) {
        return this.#start(key, { askers, later: undefined }, later)
      }
      this.#flights.delete(key)
      for (const reply of askers.values()) reply(result)
    })
    this.#running.add(running)
  }
}
