import { randomBytes } from 'node:crypto'
import { mkdirSync } from 'node:fs'
import { readFile, rename, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import {
  type ClusterId,
  InvalidOptionsError,
  option,
  parseClusterId,
  parseNodeId,
  systemClock,
  toError,
  waitAtMost,
} from '../base/index.ts'
import { Replica } from '../consensus/replica/index.ts'
import { Coordinator, localClient, remoteDatabase } from '../coordinator/commit/index.ts'
import { DeadlockDetector } from '../coordinator/deadlock/index.ts'
import { Resolver, type TenantServer, tenantDatabases } from '../coordinator/resolver/index.ts'
import type { Resource } from '../databases/sql/index.ts'
import type { CoordinatorClient, RecoverySource } from '../protocol/index.ts'
import { tenantsName } from '../protocol/index.ts'
import { nodeDisk } from '../wal/index.ts'
import { tenantsIn } from './deciding-database/options.ts'
import { DEFAULTS } from './defaults.ts'
import { CoordinatorUnavailableError } from './errors.ts'
import { COMMON_OPTIONS, type CommonOptions, checkClusterId } from './options.ts'
import { Tenants } from './tenants/tenants.ts'

/** Options of a coordinator inside this process. */
export interface EmbeddedOptions extends CommonOptions {
  /** The directory of the log; created if it is missing. It must outlive the process, and never be copied or shared. */
  readonly data: string
  /**
   * Part of the name of this coordinator's branches in the databases. Default: a random id that is kept in `data`.
   */
  readonly cluster?: string
  /** All databases that transactions use, and at most one `Tenants`. The coordinator ends the branches that an earlier run left prepared there. */
  readonly resources?: readonly (Resource<unknown> | Tenants)[]
}

const CLUSTER_FILE = 'cluster-id'
const LOG_FOLDER = 'log'

/**
 * Opens a Raft group of one: the same log, ledger and resolver as in a fleet, without the network.
 *
 * @throws InvalidOptionsError; WalLockedError when another process uses the directory; other errors of the log
 */
export async function openEmbedded(options: EmbeddedOptions): Promise<EmbeddedCoordinator> {
  const { resources: given, logger, data, cluster } = check(options)
  const { resources, tenantServers } = databasesIn(given)
  const clusterId = cluster ?? (await ownClusterId(data))
  const nodeId = parseNodeId(1)
  let onFatal: (error: Error) => void = () => {}
  const replica = await Replica.open({
    nodeId,
    clusterId,
    members: [{ nodeId, host: '127.0.0.1', port: 0 }],
    directory: join(data, LOG_FOLDER),
    disk: nodeDisk,
    clock: systemClock,
    seed: randomSeed(),
    logger,
    onFatal: (error) => onFatal(error),
  })
  const parts = { clusterId, clock: systemClock, logger }
  // The only client is in this process, so it has the same release as the log.
  const coordinator = new Coordinator({ ...parts, log: replica, seed: randomSeed(), options: { unclaimedMs: 0 } })
  // No operator can reach this coordinator. Lifting a guard ends no branch: those that it covers are reported as orphans.
  coordinator.observe({
    leading: () => coordinator.liftGuard('an embedded coordinator lifts its guard itself', () => {}),
  })
  const databases = [...resources, ...tenantDatabases(tenantServers)]
  const resolver = new Resolver({
    ...parts,
    coordinator,
    participants: databases.map(remoteDatabase),
    seed: randomSeed(),
  })
  const deadlocks = new DeadlockDetector({ resources, clock: systemClock, logger })
  let closedMs: number | undefined
  const close = async (): Promise<void> => {
    closedMs ??= systemClock.monotonicMs()
    deadlocks.close()
    await resolver.close()
    await coordinator.close()
  }
  onFatal = (error) => {
    logger.error({ err: error }, 'the embedded coordinator has failed; restart the process')
    // This ends the calls that wait for an answer.
    close().catch((thrown) => logger.error({ err: toError(thrown) }, 'the embedded coordinator did not close'))
  }
  const leading = Promise.withResolvers<void>()
  coordinator.observe({ leading: () => leading.resolve() })
  await coordinator.start()
  resolver.start()
  const coordinators = localClient(coordinator, systemClock, deadlocks)
  const names = databases.map(({ name }) => name)
  const servers = tenantServers.map(({ server }) => tenantsName(server))
  const recovery: RecoverySource = {
    get oldestInDoubtMs() {
      return closedMs === undefined
        ? resolver.recovery.oldestInDoubtMs
        : Math.ceil(systemClock.monotonicMs() - closedMs)
    },
    async resolve() {
      if (closedMs === undefined) await waitAtMost(systemClock, DEFAULTS.outcomeTimeoutMs, leading.promise)
      return resolver.recovery.resolve().catch((cause: unknown) => {
        throw new CoordinatorUnavailableError('the embedded coordinator does not run; see its log', { cause })
      })
    },
  }
  return {
    ...coordinators,
    databases,
    tenantServers: async () => servers,
    configuredDatabases: async () => names,
    recovery,
    close,
  }
}

/** The servers of a `Tenants` count as resources. @throws InvalidOptionsError */
function databasesIn(given: NonNullable<EmbeddedOptions['resources']>): {
  readonly resources: readonly Resource<unknown>[]
  readonly tenantServers: readonly TenantServer[]
} {
  const tenants = tenantsIn(given)
  const servers = (tenants?.servers ?? []) as readonly Resource<unknown>[]
  const resources = [...new Set(given.flatMap((each) => (each instanceof Tenants ? servers : each)))]
  if (tenants === undefined) return { resources, tenantServers: [] }
  const names = resources.map(({ name }) => name)
  if (new Set(names).size < names.length)
    throw new InvalidOptionsError('resources', 'databases with different names', names)
  const targets = resources.flatMap(({ server }) => server?.target ?? [])
  const tenantServers = servers.map(
    (server): TenantServer => ({
      server,
      isConfigured: (name) =>
        targets.some(({ address, database }) => database === name && address === server.server?.target?.address),
      visit: (name, work) => tenants.visit(name, server, work),
    }),
  )
  return { resources, tenantServers }
}

interface EmbeddedCoordinator extends CoordinatorClient {
  readonly databases: readonly Resource<unknown>[]
}

const check = option.object({
  ...COMMON_OPTIONS,
  data: option.directory,
  cluster: checkClusterId,
  resources: option.withDefault(
    option.rule<NonNullable<EmbeddedOptions['resources']>>('an array of resources', Array.isArray),
    [],
  ),
} satisfies option.ChecksOf<EmbeddedOptions>)

/** Reads the directory's cluster id, or creates one. It is durable before a branch can carry it. */
async function ownClusterId(directory: string): Promise<ClusterId> {
  mkdirSync(directory, { recursive: true })
  const path = join(directory, CLUSTER_FILE)
  const read = (): Promise<string | undefined> =>
    readFile(path, 'utf8').catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT') return undefined
      throw error
    })
  const kept = await read()
  if (kept !== undefined) return parseClusterId(kept.trim())
  // The id is created under the log's lock, so that simultaneous first starts cannot overwrite each other's.
  await nodeDisk.makeDirectory(join(directory, LOG_FOLDER))
  const release = await nodeDisk.lock(join(directory, LOG_FOLDER))
  try {
    const raced = await read()
    if (raced !== undefined) return parseClusterId(raced.trim())
    const made = parseClusterId(`e${randomBytes(6).toString('hex').slice(0, 11)}`)
    await writeDurably(directory, path, made)
    return made
  } finally {
    await release()
  }
}

async function writeDurably(folder: string, path: string, text: string): Promise<void> {
  const unfinished = `${path}.new`
  await writeFile(unfinished, text, { flush: true })
  await rename(unfinished, path)
  await nodeDisk.syncDirectory(folder)
}

function randomSeed(): number {
  return randomBytes(4).readUInt32BE()
}
