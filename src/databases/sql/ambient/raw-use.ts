/** The session that such a call got. */
export interface UsedSession {
  /** The database's number of it, where it is known. */
  readonly id: string | undefined
}

/** A call of the application's own pool inside a transaction. */
export class RawUse {
  readonly resource: string
  readonly site: Error
  isOver = false
  #look: () => UsedSession | undefined = () => undefined

  constructor(resource: string, site: Error) {
    this.resource = resource
    this.site = site
  }

  /** Undefined while it waits for one. */
  get session(): UsedSession | undefined {
    return this.#look()
  }

  end(): void {
    this.isOver = true
  }

  runsIn(look: () => UsedSession | undefined): void {
    this.#look = look
  }
}
