import type { Txid } from '../../base/index.ts'
import { ambientTransaction, intercept, surroundingTxid } from '../sql/index.ts'
import { idOf, type MongoClientShape, type MongoSessionShape } from './driver.ts'

interface Session extends MongoSessionShape {
  /** False for the session that the driver makes for an operation without one. */
  readonly explicit?: boolean
  once?(event: 'ended', listener: () => void): unknown
}

/** Follows where the application begins transactions of its own. Commands can't show that: the first may be sent much later. */
export class OwnTransactions {
  /** By session id, the transaction of Concordat in which the session's latest transaction began. */
  readonly #origins = new Map<string, Txid | undefined>()

  constructor(client: MongoClientShape) {
    intercept(client, 'startSession', (_options, start) => {
      const session = start() as Session
      if (session.explicit !== false) this.#follow(session)
      return session
    })
  }

  /** Whether the command belongs to a transaction that is known to have begun outside of `txid`. */
  beganOutside({ lsid, autocommit }: Readonly<Record<string, unknown>>, txid: Txid): boolean {
    return autocommit === false && this.#origins.has(idOf(lsid)) && this.#origins.get(idOf(lsid)) !== txid
  }

  #follow(session: Session): void {
    const id = idOf(session.id)
    intercept(session, 'startTransaction', (_options, start) => {
      start()
      this.#origins.set(id, ambientTransaction()?.txid ?? surroundingTxid())
    })
    session.once?.('ended', () => this.#origins.delete(id))
  }
}
