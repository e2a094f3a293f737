import type { Logger } from '../../base/index.ts'
import { packageFile } from '../../base/package-files.ts'
import type { ServerConfig } from '../../coordinator/config/index.ts'
import { type DurationSeries, HttpThread } from '../http-thread/index.ts'

/**
 * Starts the gateway's thread.
 *
 * @param onMessage receives the durations of all its requests so far, by route and status, if metrics are on
 * @throws ConfigError when the address can't be used
 */
export function startGateway(
  config: ServerConfig,
  logger: Logger,
  onMessage: (requests: DurationSeries) => void,
): Promise<HttpThread> {
  const program = packageFile('bin/gateway/worker.js')
  const names = { name: 'the HTTP gateway', key: 'http', listen: config.http!.listen }
  return HttpThread.start({ ...names, program, workerData: config, onMessage }, logger)
}
