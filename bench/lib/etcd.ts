import { execFile, spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type * as localdb from '../../src/localdb/index.ts'
import { built, root } from './built.ts'
import type { Rate } from './samples.ts'

const START_MS = 20_000

const { findEtcd, LocalEtcd } = await built<typeof localdb>('localdb')

/** etcd members on loopback, and the Go program that loads them as ours are loaded. */
export class Etcd {
  readonly #load: string
  readonly #cluster: localdb.LocalEtcd
  readonly #leader: string

  private constructor(load: string, cluster: localdb.LocalEtcd, leader: string) {
    this.#load = load
    this.#cluster = cluster
    this.#leader = leader
  }

  /** The running members, or why there is no comparison. */
  static async start(directory: string, members: number): Promise<Etcd | string> {
    if (findEtcd() === undefined) return 'skipped: there is no `etcd` on PATH (Debian: apt install etcd-server)'
    if (!isInstalled('go', 'version')) return 'skipped: there is no `go` on PATH to build the load program with'
    const load = join(directory, 'etcd-load')
    try {
      await promisify(execFile)('go', ['build', '-o', load, '.'], { cwd: join(root, 'bench/etcd-load') })
    } catch (error) {
      return `skipped: \`go build\` of bench/etcd-load failed (${(error as Error).message.trim()})`
    }
    const cluster = await LocalEtcd.start({ members })
    try {
      return new Etcd(load, cluster, await findLeader(cluster.endpoints.map((url) => new URL(url).host)))
    } catch (error) {
      await cluster.stop()
      throw error
    }
  }

  /** So many callers, each putting values of `bytes` at the leader. */
  async run(callers: number, seconds: number, bytes: number): Promise<Rate> {
    const args = ['-endpoint', this.#leader, '-callers', callers, '-seconds', seconds, '-bytes', bytes].map(String)
    const { stdout } = await promisify(execFile)(this.#load, args)
    return JSON.parse(stdout) as Rate
  }

  stop(): Promise<void> {
    return this.#cluster.stop()
  }
}

function isInstalled(program: string, versionFlag: string): boolean {
  return spawnSync(program, [versionFlag], { stdio: 'ignore' }).status === 0
}

async function findLeader(clients: readonly string[]): Promise<string> {
  const until = Date.now() + START_MS
  while (Date.now() < until) {
    for (const client of clients) if (await leads(client)) return client
    await new Promise((resolve) => setTimeout(resolve, 100))
  }
  throw new Error(`no etcd member leads after ${START_MS} ms`)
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
