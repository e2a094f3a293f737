import { type ClusterId, type NodeId, parseAddress } from '../../../src/base/index.ts'
import {
  type Connection,
  type LeaderHint,
  Link,
  type Message,
  PROTOCOL_MAJOR,
  PROTOCOL_MINOR,
  type ServerMessage,
  type Welcome,
} from '../../../src/protocol/wire/index.ts'
import type { Process } from '../kernel/process.ts'

/** The options of RawLines. */
export interface RawLinesOptions {
  readonly addresses: readonly string[]
  readonly clusterId: ClusterId
  readonly name: string
  /** A participant may vote and acknowledge for its own branches, a client only for local ones. */
  readonly role: 'client' | 'participant'
  readonly onMessage: (message: ServerMessage) => void
}

/**
 * Connections of the production transport to every coordinator, without the production client. The user decides which
 * coordinator to ask.
 */
export class RawLines {
  readonly #process: Process
  readonly #options: RawLinesOptions
  readonly #links: Link[] = []
  readonly #addresses = new Set<string>()
  readonly #byNode = new Map<NodeId, Link>()
  #leader: NodeId | undefined

  constructor(process: Process, options: RawLinesOptions) {
    this.#process = process
    this.#options = options
    for (const address of options.addresses) this.#add(address)
  }

  /** The number of known coordinators. */
  get count(): number {
    return this.#links.length
  }

  /** Returns false when the message was not sent. @param to a coordinator's number from 0, or the reported leader */
  send(to: number | 'leader', message: Message): boolean {
    const leading = this.#leader === undefined ? undefined : this.#byNode.get(this.#leader)
    const link = to === 'leader' ? leading : this.#links[to]
    return link?.send(message) ?? false
  }

  /** Sends to every coordinator. Those that do not lead ignore the message. */
  broadcast(message: Message): void {
    for (const link of this.#links) link.send(message)
  }

  #add(address: string): void {
    if (this.#addresses.has(address)) return
    this.#addresses.add(address)
    const { clusterId, name, role } = this.#options
    const link: Link = new Link({
      network: this.#process.network,
      ...parseAddress(address)!,
      clock: this.#process.clock,
      seed: this.#process.random.uint32(),
      hello: () => ({
        kind: 'hello',
        protocolMajor: PROTOCOL_MAJOR,
        protocolMinor: PROTOCOL_MINOR,
        role,
        clusterId,
        node: undefined,
        name,
      }),
      onUp: (connection) => this.#up(link, connection),
      onDown: () => {},
      onMessage: (message) => this.#receive(message),
    })
    this.#links.push(link)
  }

  #up(link: Link, { remote }: Connection): void {
    const { node, leader } = remote as Welcome
    this.#byNode.set(node.nodeId, link)
    this.#learn(leader)
  }

  /** Coordinators that joined later are known from the others' messages. */
  #learn(hint: LeaderHint | undefined): void {
    if (hint === undefined) return
    this.#leader = hint.nodeId
    if (!this.#byNode.has(hint.nodeId)) this.#add(hint.address)
  }

  #receive(message: Message): void {
    switch (message.kind) {
      case 'leader':
        return this.#learn(message.leader)
      case 'refused':
        this.#learn(message.leader)
        return this.#options.onMessage(message)
      case 'outcome':
        return this.#options.onMessage(message)
      default:
    }
  }
}
