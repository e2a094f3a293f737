import type { ServiceCredentials } from '../../api/index.ts'
import { type Logger, toError } from '../../base/index.ts'
import type { ResolverParts } from '../../coordinator/index.ts'
import { TlsMaterial } from '../../transport/index.ts'
import type { ServerConfig } from '../config.ts'
import { ConfigError } from '../config-error.ts'
import { type Inspected, inspectedPlace } from '../inspected.ts'
import type { ParticipantRegistry } from '../participant-registry.ts'
import type { ChosenSeams } from '../seams.ts'
import { HttpInDoubt } from './http-in-doubt.ts'
import { HttpInstance, type HttpInstanceParts } from './http-instance.ts'
import { HttpService } from './http-service.ts'

interface OpenedService {
  readonly service: HttpService
  readonly concurrency: number
  /** Its name in the resolver's status and for operators. */
  readonly label: string
}

/**
 * Creates clients for the configured services with URLs, without connecting to them. Coordinators never call any other
 * URL: no message from the network can add one.
 *
 * @throws ConfigError when a certificate authority's file can't be read
 */
export function openHttpServices(
  config: ServerConfig,
  { clock, httpExchange: exchange }: Pick<ChosenSeams, 'clock' | 'httpExchange'>,
): readonly OpenedService[] {
  return config.participants.flatMap((configured, index) => {
    const { name, url: urls, timeoutMs, concurrency } = configured
    const ca = configured.ca === undefined ? undefined : checkCa(configured.ca, index)
    const shared = {
      name,
      clusterId: config.cluster,
      credentials: credentialsOf(configured),
      ca,
      timeoutMs,
      clock,
      exchange,
    }
    return urls.map((url) => ({
      // One connection for each PREPARE and decision, and one for the list.
      service: new HttpService({ ...shared, url, idleMax: 2 * concurrency + 1 }),
      concurrency,
      label: urls.length === 1 ? name : `${name} at ${url}`,
    }))
  })
}

export interface HttpServicesParts extends Pick<HttpInstanceParts, 'coordinator'> {
  readonly registry: ParticipantRegistry
  readonly logger: Logger
}

/** Adds the services with URLs to the registry, next to the connected participants. */
export class HttpServices {
  /** For the resolver, which settles branches left behind. */
  readonly inDoubt: ResolverParts['resources']
  /** For the in-doubt survey. */
  readonly inspected: readonly Inspected[]
  /** By label. */
  readonly #instances: ReadonlyMap<string, HttpInstance>

  constructor(opened: readonly OpenedService[], { coordinator, registry, logger }: HttpServicesParts) {
    this.inDoubt = opened.map(({ service, label }) => ({ name: label, branches: new HttpInDoubt(service) }))
    this.inspected = opened.map(({ service: { name: participant }, label: name }, index) =>
      inspectedPlace({
        name,
        kind: 'service',
        participant,
        inDoubt: this.inDoubt[index]!.branches,
        obstacle: () => this.obstacleOf(name),
      }),
    )
    this.#instances = new Map(
      opened.map(({ service, concurrency, label }) => {
        const instance = new HttpInstance({ service, coordinator, registry, logger, concurrency })
        registry.enter(service.name, instance)
        return [label, instance]
      }),
    )
  }

  /** Why a service does not acknowledge a decision; undefined if it does, and for a database. */
  obstacleOf(label: string): string | undefined {
    return this.#instances.get(label)?.obstacle
  }

  /** Makes no more calls. */
  close(): void {
    for (const instance of this.#instances.values()) instance.close()
  }
}

function credentialsOf({ secret, token }: ServerConfig['participants'][number]): ServiceCredentials {
  if (secret !== undefined) return { secret }
  return token === undefined ? 'none' : { token }
}

/**
 * @returns `file`; it is reloaded when it changes
 * @throws ConfigError if it does not contain a certificate authority
 */
function checkCa(file: string, index: number): string {
  try {
    TlsMaterial.of({ ca: file })
    return file
  } catch (cause) {
    throw new ConfigError(
      `participants[${index}].ca: ${file} can't be read (${toError(cause).message}); check the path and its permissions`,
      { cause },
    )
  }
}
