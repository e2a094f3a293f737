import type { Command } from 'commander'
import { type Logger, pino } from 'pino'
import { LOG_HOOKS, systemClock } from '../../../base/index.ts'
import type { ServerConfig } from '../../../coordinator/config/index.ts'
import type { CoordinatorServer } from '../../../coordinator/server/index.ts'
import { armFromEnvironment } from './armed-failpoint.ts'
import { addConfigFlags, overridesOf } from './serve-flags.ts'
import { ReloadSignal, runSupervised, StopRequests, untilStopped } from './signals.ts'

/** Logged at the start, because a resolver without databases would never report anything. */
const NO_RESOURCES =
  'no databases are configured (resources), so branches that an application leaves in doubt in a database keep their locks while this coordinator leads. Configure the same resources on every coordinator, unless applications use only services and key-value stores'

interface ServeFlags {
  readonly config?: string
}

/** `concordat serve`: runs one coordinator. */
export function addServeCommand(program: Command): void {
  const command = program
    .command('serve')
    .description('run one coordinator of a fleet')
    .option('--config <file>', 'YAML configuration; flags override it')
  addConfigFlags(command).action(async (flags: ServeFlags) => {
    await runSupervised(() => serve(flags))
  })
}

/** Runs until SIGTERM or SIGINT, which drain it and end it with exit code 0, or until a fatal error. */
async function serve(flags: ServeFlags): Promise<void> {
  const reloads = new ReloadSignal()
  const [{ AccessReloader }, { loadConfig }, { CoordinatorServer }] = await Promise.all([
    import('../../../coordinator/access/index.ts'),
    import('../../../coordinator/config/index.ts'),
    import('../../../coordinator/server/index.ts'),
  ])
  const load = (): ServerConfig => loadConfig(flags.config, overridesOf(flags))
  const config = load()
  const logger = pino({
    level: config.log.level,
    hooks: LOG_HOOKS,
    base: { cluster: config.cluster, node: config.node },
  })
  armFromEnvironment(process.env, (message) => logger.warn(message))
  // Listen for signals before the start: a request to stop that arrives during it must not be lost.
  const requests = new StopRequests()
  const { MetricsServer } = config.metrics === undefined ? {} : await import('../../metrics/index.ts')
  const metrics = MetricsServer && new MetricsServer(config)
  await metrics?.listen(logger)
  const { startGateway } = config.http === undefined ? {} : await import('../../gateway/index.ts')
  const spans = config.traces && (await openSpans(config.traces, config, logger))
  const observers = [metrics?.observer, spans?.observer].filter((each) => each !== undefined)
  const seams = {
    observers,
    withTrace: spans?.observer.withTrace,
    ...(metrics && { disk: metrics.disk, logWritten: metrics.logWritten }),
  }
  // Started concurrently, so that a restarting coordinator does not wait for its gateway.
  const starting = CoordinatorServer.start(config, logger, seams)
  const opening = startGateway?.(config, logger, (requests) => metrics?.gatewayAnswered(requests))
  const [server, gateway] = await Promise.all([starting, opening]).catch(async (error: unknown) => {
    // Otherwise the coordinator would keep running, and neither a signal nor a fatal error would end the process.
    await (await starting).stop()
    throw error
  })
  metrics?.show(server)
  const apply = (access: ServerConfig['access']): void => {
    server.setAccess(access)
    gateway?.update({ ...config, access })
  }
  const { config: file } = flags
  if (file === undefined) reloads.ignore(logger, 'there is no configuration file to reload')
  else {
    const reloader = new AccessReloader({ file, config, load, apply, clock: systemClock, logger })
    reloads.handle(() => reloader.reload())
  }
  if (config.resources.length + config.participants.length === 0) logger.warn(NO_RESOURCES)
  const asked = requests.first.then(async (why) => {
    metrics?.drain()
    await waitForOthers(server, config.stop.waitMs, requests, logger)
    return why
  })
  const why = await untilStopped(asked, server.failed, 'coordinator', logger)
  logger.info({ why }, 'stopping: new transactions are refused')
  await Promise.all([gateway?.close(), server.stop()])
  await metrics?.close()
  await spans?.exporter.close()
  logger.info('stopped')
}

async function openSpans(collector: NonNullable<ServerConfig['traces']>, config: ServerConfig, logger: Logger) {
  const { DecisionSpans, openSpanExporter } = await import('../../metrics/index.ts')
  const exporter = await openSpanExporter(collector, config, logger)
  return { exporter, observer: new DecisionSpans(config.node, exporter.write) }
}

/** A rolling restart must not stop a second coordinator while the first one is still starting. */
async function waitForOthers(
  server: Pick<CoordinatorServer, 'waitToStop'>,
  waitMs: number,
  requests: StopRequests,
  logger: Logger,
): Promise<void> {
  if (waitMs === 0) return requests.release()
  const note = setTimeout(() => {
    const what = `shutdown requested, but the others are not a majority without this coordinator: it keeps running until they are, for at most ${waitMs / 1_000} s. A second signal stops it at once`
    logger.warn({ waitMs }, what)
  }, 500)
  const reason = await Promise.race([server.waitToStop(waitMs), requests.urgent])
  clearTimeout(note)
  requests.release()
  if (reason === 'timeout') logger.warn('the others are still not a majority: this coordinator stops anyway')
}
