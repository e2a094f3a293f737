import { toError } from '../../base/index.ts'
import type { Resource } from '../../databases/sql/index.ts'
import { ResourceUnavailableError } from '../../databases/sql/index.ts'
import { type HttpService, messageForStatus } from '../../protocol/http/index.ts'
import { databaseParticipantName } from '../../protocol/index.ts'
import { type RemoteParticipant, remoteDatabase } from '../commit/index.ts'
import { ConfiguredInstance, type ConfiguredInstanceParts } from './configured-instance.ts'
import { type InDoubtSource, inDoubtSourceOf } from './in-doubt-source.ts'
import type { OpenedService } from './open-http-services.ts'
import type { ParticipantRegistry } from './participant-registry.ts'

/** The maximum number of concurrent votes in one database, and of concurrent decisions. Every joined call needs one of each. */
const DATABASE_CALLS_MAX = 8

/** The size of a configured database's pool, which opens sessions on demand. Slow calls of one kind leave some for other work. */
export const DATABASE_SESSIONS_MAX = DATABASE_CALLS_MAX + 4

type SharedParts = Pick<ConfiguredInstanceParts, 'clusterId' | 'coordinator' | 'logger'> & {
  readonly registry: ParticipantRegistry
}

/** The configured databases and HTTP services. Each is entered in the registry, next to the connected participants. */
export class ConfiguredParticipants {
  /** For the resolver, which settles abandoned branches. */
  readonly participants: RemoteParticipant[] = []
  /** For the in-doubt survey. */
  readonly sources: InDoubtSource[] = []
  readonly #instances: ConfiguredInstance[] = []
  readonly #parts: SharedParts

  constructor(databases: readonly Resource<unknown>[], services: readonly OpenedService[], parts: SharedParts) {
    this.#parts = parts
    for (const database of databases) {
      const { name, kind, inspection } = database
      const remote = remoteDatabase(database)
      this.#add({ remote, participant: databaseParticipantName(name), concurrency: DATABASE_CALLS_MAX })
      this.sources.push(inDoubtSourceOf(remote, { kind }, inspection))
    }
    for (const { service, label, concurrency } of services) {
      const { name: participant, url } = service
      const remote = remoteService(label, service)
      const instance = this.#add({ remote, participant, url, concurrency })
      this.sources.push(inDoubtSourceOf(remote, { kind: 'service', participant, obstacle: () => instance.obstacle }))
    }
  }

  /** Why a service does not acknowledge a decision; undefined if it does, and for a database. */
  obstacleOf(name: string): string | undefined {
    return this.sources.find((source) => source.name === name)?.obstacle?.()
  }

  /** Makes no more calls. */
  close(): void {
    for (const instance of this.#instances) instance.close()
  }

  #add(own: Omit<ConfiguredInstanceParts, keyof SharedParts>): ConfiguredInstance {
    const instance = new ConfiguredInstance({ ...this.#parts, ...own })
    this.#parts.registry.enter(own.participant, instance)
    this.#instances.push(instance)
    this.participants.push(own.remote)
    return instance
  }
}

/**
 * Adapts an HTTP service to RemoteParticipant. It lists only branches whose transaction can no longer be running.
 *
 * @param service the caller closes it
 */
function remoteService(name: string, service: HttpService): RemoteParticipant {
  const unavailable = (cause: unknown, message = toError(cause).message): never => {
    throw new ResourceUnavailableError(service.name, message, { cause, kind: 'service' })
  }
  return {
    name,
    vote: ({ txid, branch }, limitMs, trace) => service.prepare(txid, branch, limitMs, trace).catch(unavailable),
    decide: ({ txid, branch }, decision, trace) =>
      service
        .decide(txid, branch, decision, trace)
        .catch((cause) => unavailable(cause, messageForStatus(toError(cause)))),
    inDoubt: () => service.inDoubt().catch(unavailable),
    isVote: (gid, proof) => service.isVote(gid, proof),
  }
}
