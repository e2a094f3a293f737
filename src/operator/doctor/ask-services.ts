import { systemClock, toError } from '../../base/index.ts'
import type { ServerConfig } from '../../coordinator/config/index.ts'
import { openHttpServices } from '../../coordinator/participants/index.ts'

/** A service's answer to the request for its branches. */
export interface ServiceAnswer {
  /** The service's name, with the URL if it has several. */
  readonly label: string
  readonly url: string
  /** The number of branches that may be settled now; undefined without an answer. */
  readonly due: number | undefined
  /** Why there is no valid answer. */
  readonly error: string | undefined
}

/**
 * Calls every configured URL once, from this machine, as a coordinator does.
 *
 * @throws ConfigError when a certificate authority's file can't be read
 */
export function askServices(config: ServerConfig): Promise<readonly ServiceAnswer[]> {
  const opened = openHttpServices(config, { clock: systemClock })
  return Promise.all(
    opened.map(async ({ service, label }) => {
      const { url } = service
      try {
        return { label, url, due: (await service.inDoubt()).length, error: undefined }
      } catch (thrown) {
        return { label, url, due: undefined, error: toError(thrown).message }
      } finally {
        service.close()
      }
    }),
  )
}
