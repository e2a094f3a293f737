import { execFile, spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { findEtcd, LocalEtcd } from '../../src/demo/local-databases/index.ts'
import { until } from '../../src/demo/local-fleet/index.ts'
import { root } from './built.ts'
import { cells, times } from './report.ts'
import type { Run } from './run.ts'
import type { Rate } from './samples.ts'

/** The size of each value. */
export const VALUE_BYTES = 256

/** etcd members on loopback, and the Go program that loads them as ours are loaded. */
export interface Etcd {
  /** Why there is no comparison. */
  readonly skipped?: string
  /** So many callers, each putting values at the leader. Undefined when it is skipped. */
  run(callers: number, seconds: number): Promise<Rate | undefined>
}

export async function startEtcd(run: Run, members: number): Promise<Etcd> {
  const skip = (why: string): Etcd => ({ skipped: `skipped: ${why}`, run: async () => undefined })
  if (findEtcd() === undefined) return skip('there is no `etcd` on PATH (Debian: apt install etcd-server)')
  if (spawnSync('go', ['version']).status !== 0) return skip('there is no `go` on PATH to build the load program with')
  const load = join(run.directory, 'etcd-load')
  try {
    await promisify(execFile)('go', ['build', '-o', load, '.'], { cwd: join(root, 'bench/etcd-load') })
  } catch (error) {
    return skip(`\`go build\` of bench/etcd-load failed (${(error as Error).message.trim()})`)
  }
  const cluster = await LocalEtcd.start({ members })
  run.defer(() => cluster.stop())
  const leader = await until('a member of etcd leads', () => findLeader(cluster.endpoints))
  return {
    async run(callers, seconds) {
      const args = ['-endpoint', leader, '-callers', callers, '-seconds', seconds, '-bytes', VALUE_BYTES].map(String)
      return JSON.parse((await promisify(execFile)(load, args)).stdout) as Rate
    },
  }
}

/** etcd's columns of a table: its rate, and ours against it. */
export function etcdCells(ours: Rate, etcd: Rate | undefined): readonly string[] {
  return etcd === undefined ? ['–', '–', '–', '–'] : [...cells(etcd), times(ours.perSecond / etcd.perSecond)]
}

async function findLeader(endpoints: readonly string[]): Promise<string | undefined> {
  for (const url of endpoints) if (await leads(new URL(url).host)) return new URL(url).host
  return undefined
}

async function leads(client: string): Promise<boolean> {
  try {
    const response = await fetch(`http://${client}/v3/maintenance/status`, { method: 'POST', body: '{}' })
    const { leader, header } = (await response.json()) as { leader?: string; header?: { member_id?: string } }
    return leader !== undefined && leader === header?.member_id
  } catch {
    return false
  }
}
