import type { NodeId, Txid } from '../../base/index.ts'
import type { Reply } from '../../protocol/index.ts'
import type { Connection, LeaderHint, Message, RequestId } from '../../protocol/wire/index.ts'

/** Maps a leader's node id to the address at which it accepts connections. */
export type LeaderHintOf = (leader: NodeId | undefined) => LeaderHint | undefined

/** One connection of an application or a participant to this coordinator. */
export abstract class ServerSession {
  protected readonly connection: Connection
  readonly #hint: LeaderHintOf

  constructor(connection: Connection, hint: LeaderHintOf) {
    this.connection = connection
    this.#hint = hint
  }

  /** Notifies the other side of the current leader. */
  announce(leader: LeaderHint | undefined): void {
    this.answer({ kind: 'leader', leader })
  }

  close(reason: string): void {
    this.connection.close(reason)
  }

  protected reply({ requestId, txid }: { readonly requestId: RequestId; readonly txid: Txid }, reply: Reply): void {
    if (reply.kind === 'outcome') this.answer({ ...reply, requestId, txid })
    else this.answer({ ...reply, requestId, leader: this.#hint(reply.leader) })
  }

  protected answer(message: Message): void {
    // The other side can repeat its requests on a new connection.
    if (!this.connection.send(message)) this.close('the other side does not read its answers')
  }
}
