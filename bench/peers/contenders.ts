import { spawnSync } from 'node:child_process'
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import type { LocalServer } from '../../src/demo/local-databases/index.ts'
import type { Coordinators } from '../../src/demo/local-fleet/index.ts'
import { openAccountsIn } from '../lib/accounts.ts'
import { progress } from '../lib/report.ts'
import { APPLICATION_FLAGS, CannotRunError, LONG_WAIT_FLAGS, profileFlags, type Run } from '../lib/run.ts'
import { resolving, startFleet, startMariadb, startPostgres } from '../lib/servers.ts'
import { Application, type Command } from './application.ts'
import { buildJava } from './java.ts'

export const TITLES = {
  plain: 'two plain commits, not atomic',
  byHandRow: 'by hand, decision row in one of the databases',
  byHand: 'by hand, two-phase commit with a log file',
  deciding: 'Concordat, deciding database',
  embedded: 'Concordat, embedded',
  fleet: 'Concordat, three coordinators',
  narayana: 'Narayana, Artemis journal',
  atomikos: 'Atomikos',
} as const

export type Name = keyof typeof TITLES
export type SecondDatabase = 'postgres' | 'mariadb'

export const NAMES = Object.keys(TITLES) as Name[]
/** The other transaction managers, which Concordat is compared with. */
export const PEERS: readonly Name[] = ['narayana', 'atomikos']
const CONCORDAT: readonly Name[] = ['deciding', 'embedded', 'fleet']

/** The size of the applications' pools. */
export const CALLERS_MAX = 32

/** A contender that has not been started yet. */
export interface Entry {
  readonly name: Name
  readonly title: string
  /** The name of its folder, and of its database on both servers. */
  readonly id: string
  /** The Node.js program, if it is not the one that runs the benchmark. */
  readonly node?: string
}

/** One way to make transfers, with its running application. */
export interface Contender extends Entry {
  readonly application: Application
  readonly fleet: Coordinators | undefined
}

type Servers = readonly [LocalServer, LocalServer]

/** The contenders that `--only` and `--node` select among `names`. @throws CannotRunError */
export function chooseEntries({ only, node }: Pick<Run, 'only' | 'node'>, names: readonly Name[]): readonly Entry[] {
  const unknown = only?.find((name) => !names.includes(name as Name))
  if (unknown !== undefined)
    throw new CannotRunError(`there is no contender "${unknown}"; choose among ${names.join(', ')}`)
  const version = node === undefined ? undefined : versionOf(node)
  return names
    .filter((name) => only?.includes(name) ?? true)
    .flatMap((name) => {
      const entry = { name, title: TITLES[name], id: name }
      if (node === undefined || !CONCORDAT.includes(name)) return [entry]
      return [entry, { name, title: `${entry.title}, on Node ${version}`, id: `${name}2`, node }]
    })
}

function versionOf(node: string): string {
  const { stdout } = spawnSync(node, ['--version'], { encoding: 'utf8' })
  const version = /^v(\d+\.\d+\.\d+)/.exec(stdout ?? '')?.[1]
  if (version === undefined)
    throw new CannotRunError(`--node must be the path of a Node.js program, but it is "${node}"`)
  return version
}

/** Starts both servers, and for each contender its databases, its application and its fleet, if it needs one. */
export async function startContenders(
  run: Run,
  second: SecondDatabase,
  entries: readonly Entry[],
): Promise<{ readonly servers: Servers; readonly contenders: readonly Contender[] }> {
  const classPath = entries.some(({ name }) => PEERS.includes(name)) ? buildJava() : ''
  progress(`peers: starting two database servers and ${entries.length} applications`)
  const servers = await startServers(run, second)
  const contenders: Contender[] = []
  for (const entry of entries) contenders.push(await startContender(run, entry, servers, classPath))
  return { servers, contenders }
}

function startServers(run: Run, second: SecondDatabase): Promise<Servers> {
  const connections = { max_connections: '500' }
  const postgres = () => startPostgres(run, { ...connections, max_prepared_transactions: String(8 * CALLERS_MAX) })
  // MariaDB's default size. With the small redo log of a test server, checkpoints would limit every contender.
  const mariadb = () => startMariadb(run, { ...connections, innodb_log_file_size: '96M' })
  return Promise.all([postgres(), second === 'postgres' ? postgres() : mariadb()])
}

async function startContender(run: Run, entry: Entry, servers: Servers, classPath: string): Promise<Contender> {
  const { name, id } = entry
  const folder = join(run.directory, id)
  await mkdir(folder)
  await Promise.all(servers.map((server) => openAccountsIn(server, id, CALLERS_MAX)))
  const urls = servers.map((server) => server.url(id))
  // Each fleet has its own cluster id, so its resolver ignores the branches of the other. MariaDB lists those of all databases together.
  const config = { ...resolving(urls).config, cluster: id }
  const fleet =
    name === 'fleet' ? await startFleet(run, { directory: folder, config, flags: LONG_WAIT_FLAGS }) : undefined
  const command = PEERS.includes(name)
    ? java(entry, classPath, [folder, ...servers.map((server) => jdbcUrl(server, id))])
    : node(run, entry, [folder, ...urls, ...(fleet?.addresses ?? [])])
  const application = new Application({ ...command, logFile: `${folder}.log` })
  run.defer(() => application.stop())
  await application.start()
  return { ...entry, application, fleet }
}

function java({ name }: Entry, classPath: string, args: readonly string[]): Omit<Command, 'logFile'> {
  return { program: 'java', args: ['-cp', classPath, name === 'narayana' ? 'Narayana' : 'Atomikos', ...args] }
}

function jdbcUrl({ kind, host, port, user }: LocalServer, database: string): string {
  const rest = `//${host}:${port}/${database}?user=${user}`
  // MariaDB's driver requires TLS by default, and no contender uses it.
  return kind === 'postgres' ? `jdbc:postgresql:${rest}` : `jdbc:mariadb:${rest}&sslMode=disable`
}

function node(run: Run, entry: Entry, args: readonly string[]): Omit<Command, 'logFile'> {
  const file = join(import.meta.dirname, 'node-application.ts')
  const flags = [...APPLICATION_FLAGS, ...LONG_WAIT_FLAGS, ...profileFlags(run)]
  return { program: entry.node ?? process.execPath, args: [...flags, file, entry.name, ...args] }
}
