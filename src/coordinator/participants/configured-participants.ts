import type { Resource } from '../../databases/sql/index.ts'
import { databaseHolder, type Holder } from '../commit/index.ts'
import { HolderInstance, type HolderInstanceParts } from './configured-instance.ts'
import { databaseParticipant } from './database-participants.ts'
import type { OpenedService } from './http/open-http-services.ts'
import { serviceHolder } from './http/service-holder.ts'
import { type Inspected, inspectedPlace } from './in-doubt-source.ts'
import type { ParticipantRegistry } from './participant-registry.ts'

/** Calls to one database at the same time. The resolver needs sessions of the same pool. */
const DATABASE_CALLS_MAX = 4

type SharedParts = Pick<HolderInstanceParts, 'clusterId' | 'coordinator' | 'logger'> & {
  readonly registry: ParticipantRegistry
}

/** The databases and the services with URLs of the configuration. Each is in the registry, next to the connected participants. */
export class ConfiguredHolders {
  /** For the resolver, which settles branches left behind. */
  readonly holders: Holder[] = []
  /** For the in-doubt survey. */
  readonly places: Inspected[] = []
  readonly #instances: HolderInstance[] = []
  readonly #parts: SharedParts

  constructor(databases: readonly Resource<unknown>[], services: readonly OpenedService[], parts: SharedParts) {
    this.#parts = parts
    for (const database of databases) {
      const { name, kind, inspection } = database
      const holder = databaseHolder(database)
      this.#add({ holder, participant: databaseParticipant(name), concurrency: DATABASE_CALLS_MAX })
      this.places.push(inspectedPlace(holder, { kind }, inspection))
    }
    for (const { service, label, concurrency } of services) {
      const { name: participant, url } = service
      const holder = serviceHolder(label, service)
      const instance = this.#add({ holder, participant, url, concurrency })
      this.places.push(inspectedPlace(holder, { kind: 'service', participant, obstacle: () => instance.obstacle }))
    }
  }

  /** Why a service does not acknowledge a decision; undefined if it does, and for a database. */
  obstacleOf(name: string): string | undefined {
    return this.places.find((place) => place.name === name)?.obstacle?.()
  }

  /** Makes no more calls. */
  close(): void {
    for (const instance of this.#instances) instance.close()
  }

  #add(own: Omit<HolderInstanceParts, keyof SharedParts>): HolderInstance {
    const instance = new HolderInstance({ ...this.#parts, ...own })
    this.#parts.registry.enter(own.participant, instance)
    this.#instances.push(instance)
    this.holders.push(own.holder)
    return instance
  }
}
