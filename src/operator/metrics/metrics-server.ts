import { statfs } from 'node:fs/promises'
import { type Logger, systemClock } from '../../base/index.ts'
import { packageFile } from '../../base/package-files.ts'
import type { NodeStatus } from '../../coordinator/admin-api/index.ts'
import type { CoordinatorObserver } from '../../coordinator/commit/index.ts'
import type { ServerConfig } from '../../coordinator/config/index.ts'
import type { CoordinatorServer } from '../../coordinator/server/index.ts'
import { tenantsName } from '../../protocol/index.ts'
import { parseEndpoint } from '../../protocol/wire/index.ts'
import type { DiskFile } from '../../wal/index.ts'
import { type Disk, nodeDisk } from '../../wal/index.ts'
import { type DurationSeries, HttpThread } from '../http-thread/index.ts'
import { CatchUpCheck } from './catch-up-check.ts'
import { DatabasePoller } from './database-poller.ts'
import { Metrics } from './metrics.ts'

export interface ProbeResponse {
  readonly code: number
  readonly text: string
  readonly type?: string
}

/** Metrics and health probes over plain HTTP, and nothing else: no secrets, no commands. worker.ts serves them. */
export class MetricsServer {
  readonly #config: ServerConfig
  readonly #metrics: Metrics
  #thread: HttpThread | undefined
  /** Undefined while the coordinator starts. */
  #coordinator: Pick<CoordinatorServer, 'status'> | undefined
  #poller: DatabasePoller | undefined
  #catchUp: CatchUpCheck | undefined
  #isStopping = false

  constructor(config: ServerConfig) {
    this.#config = config
    const tenants = config.resources.filter((each) => each.tenants === true).map(tenantsName)
    const names = [...config.resources, ...config.participants].map(({ name }) => name)
    this.#metrics = new Metrics([...new Set([...names, ...tenants])])
  }

  /** Counts what the coordinator does. */
  get observer(): CoordinatorObserver {
    return this.#metrics.observer
  }

  /** Counts durable writes of a log that is not on this machine's disk. */
  get logWritten(): (durationMs: number) => void {
    return (durationMs) => this.#metrics.writes.add('', durationMs)
  }

  /** The machine's disk, whose writes are measured. */
  get disk(): Disk {
    return measuredDisk(nodeDisk, this.logWritten)
  }

  /** @throws ConfigError when the address can't be used */
  async listen(logger: Logger): Promise<void> {
    const { listen } = this.#config.metrics!
    const program = packageFile('bin/metrics/worker.js')
    const onMessage = async (path: string, reply: (answer: object) => void): Promise<void> => {
      const answer = await this.#read(path).catch(({ message }: Error) => ({ code: 500, text: `${message}\n` }))
      reply({ path, ...answer })
    }
    const names = { name: 'the metrics server', key: 'metrics', listen }
    this.#thread = await HttpThread.start({ ...names, program, workerData: parseEndpoint(listen), onMessage }, logger)
  }

  gatewayAnswered(requests: DurationSeries): void {
    this.#metrics.requests.series = requests
  }

  /** The coordinator has started. */
  show(coordinator: Pick<CoordinatorServer, 'status' | 'databases' | 'isLeading' | 'replica'>): void {
    this.#coordinator = coordinator
    const { replica } = coordinator
    const version = (): string | undefined => {
      const { currentTerm, leader, lastIndex, lastApplied } = replica.status().raft
      return this.#config.log.kind === 'etcd' ? undefined : [currentTerm, leader, lastIndex, lastApplied].join()
    }
    this.#catchUp = new CatchUpCheck({ readBarrier: () => replica.readBarrier(), version }, systemClock)
    this.#poller = new DatabasePoller({
      databases: coordinator.databases,
      isLeading: () => coordinator.isLeading,
      addBlockedTime: (database, seconds) => this.#metrics.addBlockedTime(database, seconds),
    })
  }

  /** Fails the readiness probe from now on, so that no traffic is routed here. */
  drain(): void {
    this.#isStopping = true
  }

  async close(): Promise<void> {
    this.#poller?.close()
    this.#catchUp?.close()
    await this.#thread?.close()
  }

  async #read(path: string): Promise<ProbeResponse> {
    // Liveness covers only this process: a restart fixes neither a lost majority nor a full disk.
    if (path === '/livez') return { code: 200, text: 'ok\n' }
    const status = this.#coordinator?.status()
    if (status === undefined) return { code: 503, text: 'the coordinator is starting\n' }
    if (path === '/readyz') return this.#ready(status)
    return { code: 200, text: await this.#scrape(status), type: this.#metrics.contentType }
  }

  #ready({ leader, removed }: NodeStatus): ProbeResponse {
    const checks = [
      ['hears from a leader', leader !== undefined],
      ['has caught up', this.#catchUp?.hasCaughtUp === true],
      ['is a member', !removed],
      [this.#isStopping ? 'draining: shutdown was requested' : 'is not draining', !this.#isStopping],
    ] as const
    const isReady = checks.every(([, isFine]) => isFine)
    const lines = checks.map(([what, isFine]) => `[${isFine ? '+' : '-'}] ${what}`)
    return { code: isReady ? 200 : 503, text: `${lines.join('\n')}\n${isReady ? 'ready' : 'not ready'}\n` }
  }

  async #scrape(status: NodeStatus): Promise<string> {
    // With the log in etcd there may be no directory.
    const disk = await statfs(this.#config.data).catch(() => undefined)
    const { found: databaseSamples, sampledAtMs } = this.#poller!
    return this.#metrics.text(status, { databaseSamples, sampledAtMs, freeBytes: disk && disk.bavail * disk.bsize })
  }
}

/** Wraps a disk to report the latency of each durable write, in ms. Every decision waits for such a write. */
export function measuredDisk(disk: Disk, written: (durationMs: number) => void): Disk {
  return {
    makeDirectory: (path) => disk.makeDirectory(path),
    list: (path) => disk.list(path),
    rename: (from, to) => disk.rename(from, to),
    remove: (path) => disk.remove(path),
    syncDirectory: (path) => disk.syncDirectory(path),
    lock: (directory) => disk.lock(directory),
    openFile: async (path, options) => {
      const file = await disk.openFile(path, options)
      return options?.durable === true ? measuredFile(file, written) : file
    },
  }
}

function measuredFile(file: DiskFile, written: (durationMs: number) => void): DiskFile {
  return {
    write: (bytes, offset, done) => {
      const startedMs = performance.now()
      file.write(bytes, offset, (error) => {
        if (error === null) written(performance.now() - startedMs)
        done(error)
      })
    },
    read: (target, offset) => file.read(target, offset),
    preallocate: (size) => file.preallocate(size),
    sync: () => file.sync(),
    size: () => file.size(),
    close: () => file.close(),
  }
}
