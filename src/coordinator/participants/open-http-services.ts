import { type Clock, ConfigError, toError } from '../../base/index.ts'
import type { HttpCallerOptions } from '../../protocol/http/index.ts'
import { HttpService, serviceCredentialsOf } from '../../protocol/http/index.ts'
import { TlsMaterial } from '../../protocol/wire/index.ts'
import type { ServerConfig } from '../config/index.ts'

/** One URL of a configured service. */
export interface OpenedService {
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
  { clock, httpExchange: exchange }: { readonly clock: Clock; readonly httpExchange?: HttpCallerOptions['exchange'] },
): readonly OpenedService[] {
  return config.participants.flatMap((configured, index) => {
    const { name, url: urls, timeoutMs, concurrency } = configured
    const ca = configured.ca === undefined ? undefined : checkCa(configured.ca, index)
    const shared = {
      name,
      clusterId: config.cluster,
      credentials: serviceCredentialsOf(configured),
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
