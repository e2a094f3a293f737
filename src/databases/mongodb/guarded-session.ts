import { BranchStatementRefusedError, refuse } from '../sql/index.ts'
import type { MongoSessionShape } from './driver.ts'
import { isDocumentsKey, SavedDocuments } from './mongoose-internals.ts'

export interface SessionGuard {
  /** Called before each operation, and again just before its command is sent. @throws if the branch accepts no more */
  admit(): void
  poison(error: Error): void
}

/** They would begin or end the transaction. `await using` calls `endSession`. */
const REFUSED: ReadonlySet<PropertyKey> = new Set([
  'commitTransaction',
  'abortTransaction',
  'withTransaction',
  'endSession',
])

/**
 * The session as the application and the driver see it.
 *
 * The driver asks `inTransaction()` for each command, and sends it outside of the transaction if the answer is no. So that method throws
 * instead, and work that was not awaited can't commit by itself. A cursor also asks when it is closed, right after it has read `owner`.
 * It gets an answer once the session has ended, because from then on the driver itself refuses every command.
 */
export function guardedSession<Session extends MongoSessionShape>(session: Session, guard: SessionGuard): Session {
  const refusal = (method: PropertyKey): Error =>
    refuse(new BranchStatementRefusedError(`session.${String(method)}()`), {
      abortWith: (error) => guard.poison(error),
    })
  let isClosingCursor = false
  const inTransaction = (): boolean => {
    if (isClosingCursor) {
      isClosingCursor = false
      // If this returned false, the cursor would ask again.
      return true
    }
    guard.admit()
    return session.inTransaction()
  }
  const startTransaction = (): never => {
    throw refusal('startTransaction')
  }
  let documents: SavedDocuments | undefined
  return new Proxy(session, {
    get(target, key, receiver) {
      if (key === 'inTransaction') return inTransaction
      if (key === 'startTransaction') return startTransaction
      if (key === 'owner') isClosingCursor = target.hasEnded === true
      if (isDocumentsKey(key)) {
        documents ??= new SavedDocuments()
        return documents
      }
      return REFUSED.has(key) ? () => Promise.reject(refusal(key)) : Reflect.get(target, key, receiver)
    },
  })
}
