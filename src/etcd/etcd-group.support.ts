import { randomFillSync } from 'node:crypto'
import { type ClusterId, type Logger, type NodeId, systemClock } from '../base/index.ts'
import { findEtcd, LocalEtcd } from '../localdb/index.ts'
import { EtcdLog } from './etcd-log.ts'
import type { EtcdLogOptions } from './options.ts'

/** Why tests with a real etcd can't run here; undefined when they can. */
export const etcdObstacle = findEtcd() === undefined ? 'etcd is not installed (apt-get install etcd-server)' : undefined

export const silentLogger: Logger = { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} }

/** One etcd for all tests of a file. Each group of logs gets a prefix of its own. */
export class SharedEtcd {
  #starting: Promise<LocalEtcd> | undefined
  #count = 0

  get(): Promise<LocalEtcd> {
    this.#starting ??= LocalEtcd.start()
    return this.#starting
  }

  newPrefix(): string {
    this.#count++
    return `/test/${this.#count}/`
  }

  async stop(): Promise<void> {
    await (await this.#starting)?.stop()
  }
}

/** The log of node `id` of three. */
export function openLog(
  id: number,
  place: Pick<EtcdLogOptions, 'endpoints' | 'prefix'>,
  more: Partial<EtcdLogOptions> = {},
): EtcdLog {
  const port = (nodeId: number): number => 7400 + nodeId
  return new EtcdLog({
    leaseSeconds: 2,
    compacts: false,
    snapshotBytes: 16 * 1024 * 1024,
    snapshotBatches: 10_000,
    nodeId: id as NodeId,
    clusterId: 'test' as ClusterId,
    members: [1, 2, 3].map((nodeId) => ({ nodeId: nodeId as NodeId, host: '127.0.0.1', port: port(nodeId) })),
    address: `127.0.0.1:${port(id)}`,
    clock: systemClock,
    later: setImmediate,
    randomFill: randomFillSync,
    logger: silentLogger,
    onFatal: (error) => {
      throw error
    },
    ...place,
    ...more,
  })
}
