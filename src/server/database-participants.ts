import { type ClusterId, joinedName, type Logger, type Txid } from '../base/index.ts'
import type { Coordinator, ParticipantClient, ParticipantMessage, Reply } from '../coordinator/index.ts'
import type { PreparedBranches } from '../resources/index.ts'
import type { BranchRecord } from '../txn/index.ts'
import { CallLane } from './services/call-lane.ts'

/** Calls to one database at the same time. The resolver needs sessions of the same pool. */
const CALLS_MAX = 4
const WAITING_MAX = 10_000

/** How long a caller waits for its branches to end after the decision. */
const END_MS_MAX = 2_000

/** In place of a process's random number, which is never all zeros. */
const OWN_RUN = '000000000000'

/**
 * The participant that stands for a configured database whose branches the coordinators check and end themselves. The
 * form is that of joined participants: the resolver, `in-doubt` and `settle` see the database behind it.
 */
export function databaseParticipant(database: string): string {
  return joinedName(OWN_RUN, database)
}

/** Whether the coordinators vote under this name, so that no one else may. */
export function isDatabaseParticipant(participant: string): boolean {
  return participant.startsWith(databaseParticipant(''))
}

export interface DatabaseParticipantsParts {
  /** The other participants. */
  readonly others: ParticipantClient
  readonly databases: readonly { readonly name: string; readonly inDoubt: PreparedBranches }[]
  readonly clusterId: ClusterId
  readonly coordinator: () => Pick<Coordinator, 'isLeading' | 'vote' | 'ack' | 'whenAcknowledged'>
  readonly logger: Logger
}

interface Database {
  readonly name: string
  readonly inDoubt: PreparedBranches
  readonly votes: CallLane
  readonly decisions: CallLane
}

/**
 * Databases as participants, for callers without this project's client. PREPARE becomes a look whether the branch is
 * prepared, because `PREPARE TRANSACTION` in a failed transaction rolls back without an error, and the decision becomes
 * COMMIT or ROLLBACK PREPARED. The coordinator repeats both until it has an answer.
 */
export class DatabaseParticipants implements ParticipantClient {
  readonly #parts: DatabaseParticipantsParts
  readonly #databases: ReadonlyMap<string, Database>

  constructor(parts: DatabaseParticipantsParts) {
    this.#parts = parts
    this.#databases = new Map(
      parts.databases.map(({ name, inDoubt }) => [
        databaseParticipant(name),
        { name, inDoubt, votes: new CallLane(CALLS_MAX, WAITING_MAX), decisions: new CallLane(CALLS_MAX, WAITING_MAX) },
      ]),
    )
  }

  knows(participant: string): boolean {
    return isDatabaseParticipant(participant) ? this.#databases.has(participant) : this.#parts.others.knows(participant)
  }

  hasVoted(...vote: Parameters<ParticipantClient['hasVoted']>): boolean {
    return !isDatabaseParticipant(vote[0]) && this.#parts.others.hasVoted(...vote)
  }

  send(participant: string, message: ParticipantMessage): void {
    const database = this.#databases.get(participant)
    if (database === undefined) return this.#parts.others.send(participant, message)
    const key = `${message.txid}/${message.branch}`
    const lane = message.kind === 'prepare' ? database.votes : database.decisions
    lane.offer(key, () =>
      this.#carryOut(database, message).catch((error: unknown) =>
        // The resolver reports a database that does not answer.
        this.#parts.logger.debug({ resource: database.name, err: error }, 'a branch could not be checked or ended'),
      ),
    )
  }

  /**
   * Calls `done` when the branches of a commit that the coordinators end have ended, so that the caller then reads what
   * it wrote; or after two seconds, because the decision holds anyway.
   */
  whenEnded(txid: Txid, branches: readonly BranchRecord[], reply: Reply, done: () => void): void {
    const isCommit = reply.kind === 'outcome' && reply.outcome.kind === 'committed'
    if (isCommit && branches.some(isOurs)) this.#parts.coordinator().whenAcknowledged(txid, isOurs, END_MS_MAX, done)
    else done()
  }

  async #carryOut({ name, inDoubt }: Database, message: ParticipantMessage): Promise<void> {
    const coordinator = this.#parts.coordinator()
    // The next leader sends its own requests.
    if (!coordinator.isLeading) return
    const { txid, branch } = message
    const identity = { cluster: this.#parts.clusterId, txid, branch }
    if (message.kind === 'prepare') {
      const found = await this.#find(inDoubt, identity)
      const vote = found === undefined ? 'abort' : 'commit'
      return coordinator.vote(txid, branch, vote, found?.evidence, databaseParticipant(name))
    }
    const { decision } = message
    const result = decision === 'commit' ? await inDoubt.commit(identity) : await inDoubt.abort(identity)
    // A commit of an unknown gid proves nothing: the resolver looks for evidence.
    if (result.kind === 'done' || (result.kind === 'unknownGid' && decision === 'abort'))
      coordinator.ack(txid, [branch], databaseParticipant(name))
  }

  async #find(inDoubt: PreparedBranches, identity: Parameters<PreparedBranches['commit']>[0]) {
    if (inDoubt.find !== undefined) return inDoubt.find(identity)
    const listed = await inDoubt.list(identity.cluster)
    const isListed = listed.some(({ txid, branch }) => txid === identity.txid && branch === identity.branch)
    return isListed ? { evidence: undefined } : undefined
  }
}

function isOurs({ participant }: BranchRecord): boolean {
  return isDatabaseParticipant(participant)
}
