/** Why a database refuses a request, or ends a session. */
export type Reason =
  | 'nonsense'
  | 'duplicateKey'
  | 'deadlock'
  | 'lockTimeout'
  | 'failedBefore'
  | 'gidTaken'
  | 'preparedFull'
  | 'connectionsFull'
  | 'killed'

/** Reasons that may not apply to a new attempt. */
const PASSING: ReadonlySet<Reason> = new Set(['deadlock', 'lockTimeout', 'preparedFull', 'connectionsFull', 'killed'])

/** A database refused a request, which had no effect. */
export class DatabaseRefusedError extends Error {
  readonly code: Reason
  readonly retryable: boolean | undefined

  constructor(code: Reason) {
    super(`the database refuses: ${code}`)
    this.code = code
    // Undefined: the error that came before may say more.
    this.retryable = PASSING.has(code) ? true : undefined
  }
}

/** The connection was lost. The request in progress may have been carried out. */
export class ConnectionLostError extends Error {
  readonly code = 'connectionLost'
  readonly retryable = true

  constructor(why: string) {
    super(`the connection to the database is gone: ${why}`)
  }
}
