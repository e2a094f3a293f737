import { join } from 'node:path'
import postgresJs from 'postgres'
import { freeAddresses } from '../../lab/support/fleet/processes.ts'
import * as needs from '../../scripts/lib/needs.ts'
import { type LocalServer, LocalServers } from '../../src/demo/local-databases/index.ts'
import { Coordinators, type CoordinatorsPlan } from '../../src/demo/local-fleet/index.ts'
import { root } from './built.ts'
import { progress } from './report.ts'
import { profileFlags, type Run } from './run.ts'

export const CLUSTER = 'bench'

/** What differs from three coordinators with all defaults. */
export interface FleetOptions extends Partial<Pick<CoordinatorsPlan, 'directory' | 'config' | 'configAt' | 'program'>> {
  readonly members?: number
  /** More flags for Node.js. */
  readonly flags?: readonly string[]
}

/** Coordinators as `concordat serve` runs them, on loopback. Resolves when one of them leads. */
export async function startFleet(
  run: Run,
  { members = 3, flags = [], config, ...rest }: FleetOptions = {},
): Promise<Coordinators> {
  const fleet = new Coordinators({
    directory: run.directory,
    addresses: await freeAddresses(members),
    config: { cluster: CLUSTER, ...config },
    program: [...flags, ...programOf(run)],
    onUnexpectedEnd: progress,
    ...rest,
  })
  run.defer(() => fleet.stop())
  fleet.start()
  await fleet.led()
  return fleet
}

/** Node's arguments that run the built `concordat` command. */
export function programOf(run: Run): readonly string[] {
  return [...profileFlags(run), join(root, 'bin/cli/main.js')]
}

export function pidsOf(processes: readonly { readonly pid: number | undefined }[]): readonly number[] {
  return processes.flatMap(({ pid }) => pid ?? [])
}

export function startPostgres(run: Run, settings: Readonly<Record<string, string>>): Promise<LocalServer> {
  const servers = new LocalServers()
  run.defer(() => servers.close())
  return servers.startPostgres({ settings })
}

export function startMariadb(run: Run, settings: Readonly<Record<string, string>>): Promise<LocalServer> {
  const servers = new LocalServers()
  run.defer(() => servers.close())
  return servers.startMariadb({ settings })
}

export function startMysql(run: Run, settings: Readonly<Record<string, string>>): Promise<LocalServer> {
  const servers = new LocalServers()
  run.defer(() => servers.close())
  process.env.CONCORDAT_MYSQLD ??= needs.programOf('mysql')
  return servers.startMysql({ settings })
}

/** The servers `left` and `right`, with room for the prepared branches of so many callers. */
export function startTwoPostgres(
  run: Run,
  callers: number,
  more: Readonly<Record<string, string>> = {},
): Promise<readonly [LocalServer, LocalServer]> {
  const settings = { max_prepared_transactions: String(4 * callers), ...more }
  return Promise.all([startPostgres(run, settings), startPostgres(run, settings)])
}

/** The configuration of coordinators whose resolver knows `left` and `right`. */
export function resolving(urls: readonly string[]): FleetOptions {
  const kindOf = (url: string): string => (url.startsWith('mysql:') ? 'mysql' : 'postgres')
  return {
    config: { resources: urls.map((url, index) => ({ name: ['left', 'right'][index], kind: kindOf(url), url })) },
  }
}

/** Connections of the benchmark itself, for set-up and checks. */
export function connect(run: Run, url: string, sessions = 1): postgresJs.Sql {
  const sql = postgresJs(url, { max: sessions, onnotice: () => {} })
  run.defer(() => sql.end())
  return sql
}
