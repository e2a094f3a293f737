import { type ClusterId, type Logger, parseClusterId, type TraceContext, withPoints } from '../../base/index.ts'
import { type ConcordatOptions, checkFleet, type ParticipantOrder, RemoteCoordinators } from '../../client/index.ts'
import type { CastVote, Decision } from '../../protocol/index.ts'
import type { Connection } from '../../protocol/wire/index.ts'
import { INQUIRY_POINTS } from '../crash-points.ts'
import { type ParticipantSeams, randomFraction } from '../seams.ts'
import { type BranchKey, branchKey } from './branch-key.ts'
import { Inquirer } from './inquirer.ts'
import type { LocalParticipant } from './local-participant.ts'
import { ENDPOINT_DEFAULTS, type EndpointOptions } from './options.ts'
import { type DecisionAnswer, ParticipantEndpoint } from './participant-endpoint.ts'

/** The participant's identity, and the coordinators' addresses. */
type ConnectedEndpointOptions = Pick<ConcordatOptions, 'coordinators' | 'token'> & {
  readonly tls?: ConcordatOptions['tls']
} & Required<Pick<ConcordatOptions, 'name' | 'cluster' | 'logger'>>

/** A participant's endpoint over connections to all coordinators, since any of them may lead next. */
export class ConnectedEndpoint {
  readonly coordinators: RemoteCoordinators
  readonly #clusterId: ClusterId
  readonly #logger: Logger
  readonly #seams: ParticipantSeams
  #participant: LocalParticipant | undefined
  #endpoint: ParticipantEndpoint | undefined
  #inquirer: Inquirer | undefined

  /** Connects at `start`. @throws InvalidOptionsError, MalformedIdError */
  constructor(options: ConnectedEndpointOptions, seams: ParticipantSeams) {
    const { name, cluster, coordinators, tls, token, logger } = options
    const { clock, network } = seams
    const { fleet } = checkFleet({ coordinators, name, cluster, tls, token } as ConcordatOptions)
    this.coordinators = new RemoteCoordinators(
      { ...fleet, clock, network, logger, random: () => randomFraction(seams), role: 'participant' },
      (message, connection) => this.#receive(message, connection),
    )
    this.#clusterId = parseClusterId(cluster)
    this.#logger = logger
    this.#seams = seams
  }

  /** Connects, and forwards the coordinators' messages to `participant`. */
  start(participant: LocalParticipant, options: EndpointOptions = ENDPOINT_DEFAULTS): void {
    const shared = { participant, clock: this.#seams.clock, logger: this.#logger, options }
    this.#participant = participant
    this.#endpoint = new ParticipantEndpoint(shared)
    const decide = this.#decide.bind(this)
    const coordinators = withPoints(this.coordinators, INQUIRY_POINTS)
    this.#inquirer = new Inquirer({ ...shared, decide, coordinators, clusterId: this.#clusterId })
    this.coordinators.connect()
    this.#inquirer.start()
  }

  /** Disconnects at once, so that the coordinators use other instances. */
  disconnect(): Promise<void> {
    this.#inquirer?.stop()
    return this.coordinators.close()
  }

  /** Waits for votes and decisions in progress, and disconnects. */
  async close(): Promise<void> {
    this.#inquirer?.stop()
    await this.#endpoint?.drain()
    await this.coordinators.close()
  }

  #receive(message: ParticipantOrder, connection: Connection): void {
    if (message.kind === 'askInDoubt') {
      const held = this.#participant?.held() ?? { count: 0, branches: [] }
      connection.send({ kind: 'inDoubt', requestId: message.requestId, ...held })
      return
    }
    const { txid, branch, trace } = message
    const key = branchKey(this.#clusterId, txid, branch)
    if (message.kind === 'decision') return this.#decide(key, message.decision, false, trace)
    const reply = (cast: CastVote | undefined): void => {
      // If the connection is broken, the coordinator asks for the vote again.
      if (cast !== undefined) connection.send({ kind: 'vote', txid, branch, vote: cast.vote, evidence: cast.evidence })
    }
    this.#endpoint?.prepare(key, message.timeoutMs, connection, reply, trace)
  }

  #decide(key: BranchKey, decision: Decision, isForgotten?: boolean, trace?: TraceContext): void {
    const { txid, branch } = key
    const reply = (answer: DecisionAnswer | undefined): void => {
      if (answer === 'done') this.coordinators.ack(txid, [branch])
      else if (answer !== undefined) this.coordinators.heuristic(txid, branch, answer)
    }
    this.#endpoint?.decide(key, decision, this, reply, isForgotten, trace)
  }
}
