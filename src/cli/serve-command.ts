import { type Command, Option } from 'commander'
import { type Logger, pino } from 'pino'
import type { CoordinatorServer, Override, ServerConfig } from '../server/index.ts'
import { armFromEnvironment } from './armed-failpoint.ts'
import { exitCodeOf } from './exit-code.ts'
import { printError } from './output.ts'
import { StopRequests, supervised } from './stop-request.ts'

/** A flag that sets one key of the configuration. */
interface ConfigFlag {
  readonly flag: string
  /** Undefined for a switch. */
  readonly argument?: string
  readonly path: readonly string[]
  readonly text: string
}

type Flags = Readonly<Record<string, string | true | undefined>>

const CONFIG_FLAGS: readonly ConfigFlag[] = [
  { flag: '--cluster', argument: '<id>', path: ['cluster'], text: 'name of the fleet' },
  { flag: '--node', argument: '<n>', path: ['node'], text: "this coordinator's number" },
  { flag: '--data', argument: '<directory>', path: ['data'], text: 'data directory' },
  {
    flag: '--listen',
    argument: '<host:port>',
    path: ['listen'],
    text: "address to listen on, if not this member's address",
  },
  {
    flag: '--members',
    argument: '<id=host:port,…>',
    path: ['members'],
    text: 'all coordinators of a new fleet, this one included; with --join, some of the existing members',
  },
  {
    flag: '--join',
    path: ['join'],
    text: 'with an empty data directory: wait until an operator adds this node to an existing fleet',
  },
  {
    flag: '--resources',
    argument: '<name=url,…>',
    path: ['resources'],
    text: 'databases in which to settle branches left behind',
  },
  { flag: '--tls-key', argument: '<file>', path: ['tls', 'key'], text: 'private key (PEM)' },
  { flag: '--tls-cert', argument: '<file>', path: ['tls', 'cert'], text: 'certificate (PEM)' },
  {
    flag: '--tls-ca',
    argument: '<file>',
    path: ['tls', 'ca'],
    text: 'certificate authority of other nodes and of clients (PEM)',
  },
  { flag: '--heartbeat-ms', argument: '<ms>', path: ['raft', 'heartbeatMs'], text: 'Raft heartbeat' },
  {
    flag: '--election-timeout-ms',
    argument: '<ms>',
    path: ['raft', 'electionTimeoutMs'],
    text: 'Raft election timeout; the actual one is random, up to twice as long',
  },
  {
    flag: '--open-max',
    argument: '<n>',
    path: ['transactions', 'openMax'],
    text: 'limit of open transactions',
  },
  {
    flag: '--client-open-max',
    argument: '<n>',
    path: ['clients', 'openMax'],
    text: 'limit of open transactions of one application',
  },
  {
    flag: '--client-branches-max',
    argument: '<n>',
    path: ['clients', 'branchesMax'],
    text: 'limit of the branches in them',
  },
  {
    flag: '--client-bytes-max',
    argument: '<n>',
    path: ['clients', 'bytesMax'],
    text: 'limit of their bytes',
  },
  {
    flag: '--keep-ms',
    argument: '<ms>',
    path: ['transactions', 'keepMs'],
    text: 'how long outcomes are remembered',
  },
  {
    flag: '--keep-count',
    argument: '<n>',
    path: ['transactions', 'keepCount'],
    text: 'how many outcomes are remembered',
  },
  {
    flag: '--scan-ms',
    argument: '<ms>',
    path: ['resolver', 'scanMs'],
    text: 'how often to scan databases for branches left behind',
  },
  {
    flag: '--grace-ms',
    argument: '<ms>',
    path: ['resolver', 'graceMs'],
    text: 'how long a branch may be in doubt before the resolver acts',
  },
  {
    flag: '--snapshot-bytes',
    argument: '<n>',
    path: ['snapshots', 'bytes'],
    text: 'take a snapshot after this many bytes of log',
  },
  {
    flag: '--snapshot-entries',
    argument: '<n>',
    path: ['snapshots', 'entries'],
    text: 'take a snapshot after this many log entries',
  },
  {
    flag: '--tail-bytes',
    argument: '<n>',
    path: ['snapshots', 'tailBytes'],
    text: 'bytes of log to keep before a snapshot, for slow followers',
  },
  {
    flag: '--tail-entries',
    argument: '<n>',
    path: ['snapshots', 'tailEntries'],
    text: 'log entries to keep before a snapshot, for slow followers',
  },
  {
    flag: '--metrics',
    argument: '<host:port>',
    path: ['metrics', 'listen'],
    text: 'serve metrics and health probes over HTTP on this address',
  },
  {
    flag: '--traces',
    argument: '<url>',
    path: ['traces', 'url'],
    text: 'send spans of sampled transactions to this OpenTelemetry collector (OTLP over HTTP)',
  },
  {
    flag: '--http',
    argument: '<host:port>',
    path: ['http', 'listen'],
    text: 'serve transactions and the console over HTTP on this address',
  },
  {
    flag: '--stop-wait-ms',
    argument: '<ms>',
    path: ['stop', 'waitMs'],
    text: 'how long a coordinator that is told to stop waits until the others are a majority without it',
  },
  { flag: '--log-kind', argument: '<kind>', path: ['log', 'kind'], text: 'where decisions are kept: raft or etcd' },
  {
    flag: '--log-endpoints',
    argument: '<url,…>',
    path: ['log', 'endpoints'],
    text: 'client ports of etcd, with --log-kind etcd',
  },
  { flag: '--log-prefix', argument: '<prefix>', path: ['log', 'prefix'], text: 'what all keys in etcd begin with' },
  { flag: '--log-level', argument: '<level>', path: ['log', 'level'], text: 'debug, info, warn, error or silent' },
]

/** Logged at the start, because a resolver without databases would never report anything. */
const NO_RESOURCES =
  'no databases are configured (resources), so branches that an application leaves in doubt in a database keep their locks while this coordinator leads. Configure the same resources on every coordinator, unless applications use only services and key-value stores'

/** `concordat serve`: runs one coordinator. */
export function addServeCommand(program: Command): void {
  const command = program
    .command('serve')
    .description('run one coordinator of a fleet')
    .option('--config <file>', 'YAML configuration; flags override it')
  for (const { flag, argument, text } of CONFIG_FLAGS)
    command.addOption(new Option(argument === undefined ? flag : `${flag} ${argument}`, text))
  command.action(async (flags: Flags) => {
    const { config, ...overrides } = flags
    const { loadConfig } = await import('../server/index.ts')
    const file = config === undefined ? undefined : String(config)
    await supervised(async () => serve(loadConfig(file, overridesOf(overrides))))
  })
}

function overridesOf(flags: Flags): readonly Override[] {
  return CONFIG_FLAGS.flatMap(({ flag, path }) => {
    const value = flags[toCamelCase(flag)]
    return value === undefined ? [] : [{ flag, path, value }]
  })
}

/** Runs until SIGTERM or SIGINT, which drain it and end it with exit code 0, or until a fatal error. */
async function serve(config: ServerConfig): Promise<void> {
  const logger = pino({ level: config.log.level, base: { cluster: config.cluster, node: config.node } })
  armFromEnvironment(process.env, (message) => logger.warn(message))
  // Listen for signals before the start: a request to stop that arrives during it must not be lost.
  const requests = new StopRequests()
  const { CoordinatorServer } = await import('../server/index.ts')
  const { MetricsServer } = config.metrics === undefined ? {} : await import('../metrics/index.ts')
  const metrics = MetricsServer && new MetricsServer(config)
  await metrics?.listen(logger)
  const { startGateway } = config.http === undefined ? {} : await import('../gateway/index.ts')
  const spans = config.traces && (await openSpans(config.traces.url, config, logger))
  const observers = [metrics?.observer, spans?.observer].filter((each) => each !== undefined)
  const seams = {
    observers,
    withTrace: spans?.observer.withTrace,
    ...(metrics && { disk: metrics.disk, logWritten: metrics.logWritten }),
  }
  // At once, because a coordinator that starts again must not wait for its gateway.
  const [server, gateway] = await Promise.all([
    CoordinatorServer.start(config, logger, seams),
    startGateway?.(config, logger, (requests) => metrics?.gatewayAnswered(requests)),
  ])
  metrics?.show(server)
  if (config.resources.length + config.participants.length === 0) logger.warn(NO_RESOURCES)
  const asked = requests.first.then(async (why) => {
    metrics?.drain()
    await waitForOthers(server, config.stop.waitMs, requests, logger)
    return { why }
  })
  const ending = await Promise.race([asked, server.failed.then((error) => ({ error }))])
  if ('error' in ending) {
    logger.fatal({ err: ending.error }, 'fatal error: this coordinator stops')
    printError(ending.error)
    // Fail-stop: open sockets would keep the process alive while clients wait for answers that never come.
    process.exit(exitCodeOf(ending.error))
  }
  logger.info({ why: ending.why }, 'stopping: new transactions are refused')
  await Promise.all([gateway?.close(), server.stop()])
  await metrics?.close()
  await spans?.exporter.close()
  logger.info('stopped')
}

async function openSpans(url: string, config: ServerConfig, logger: Logger) {
  const { DecisionSpans, SpanExporter } = await import('../metrics/index.ts')
  const exporter = new SpanExporter(url, config, logger)
  return { exporter, observer: new DecisionSpans(config.node, exporter.write) }
}

/** A rolling restart must not take a second coordinator away while the first one is still starting. */
async function waitForOthers(
  server: Pick<CoordinatorServer, 'waitToStop'>,
  waitMs: number,
  requests: StopRequests,
  logger: Logger,
): Promise<void> {
  if (waitMs === 0) return requests.release()
  const note = setTimeout(() => {
    const what = `told to stop, but the others are no majority without this coordinator: it goes on until they are, for at most ${waitMs / 1_000} s. A second signal stops it at once`
    logger.warn({ waitMs }, what)
  }, 500)
  const reason = await Promise.race([server.waitToStop(waitMs), requests.urgent])
  clearTimeout(note)
  requests.release()
  if (reason === 'timeout') logger.warn('the others are still no majority: this coordinator stops nevertheless')
}

function toCamelCase(flag: string): string {
  return flag.slice(2).replace(/-(\w)/g, (_, letter: string) => letter.toUpperCase())
}
