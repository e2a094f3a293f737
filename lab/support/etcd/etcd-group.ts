import { randomFillSync } from 'node:crypto'
import { onTestFinished } from 'vitest'
import { type ClusterId, type Logger, type NodeId, systemClock } from '../../../src/base/index.ts'
import { EtcdClient, type EtcdEndpoints } from '../../../src/consensus/etcd/client/client.ts'
import { EtcdLog } from '../../../src/consensus/etcd/etcd-log.ts'
import type { EtcdLogOptions } from '../../../src/consensus/etcd/options.ts'
import { LocalEtcd } from '../../../src/demo/local-databases/index.ts'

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

/** A coordinator reads who runs and who leads four times per lease. Tests that wait for that use this lease. */
export const SHORT_LEASE = { leaseSeconds: 8 }

/** A client for the test's own calls. It waits a minute for each answer, because no test repeats a call. */
export function openClient(place: EtcdEndpoints): EtcdClient {
  const client = new EtcdClient(place, systemClock, { timeoutMs: 60_000 })
  onTestFinished(() => client.close())
  return client
}

/** The log of node `id` of three. */
export function openLog(
  id: number,
  place: Pick<EtcdLogOptions, 'endpoints' | 'prefix'>,
  more: Partial<EtcdLogOptions> = {},
): EtcdLog {
  const port = (nodeId: number): number => 7400 + nodeId
  return new EtcdLog({
    // A leader keeps its lease while the process or etcd's disk stalls.
    leaseSeconds: 60,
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
    guardPayload: () => Buffer.from('guard'),
    onFatal: (error) => {
      throw error
    },
    ...place,
    ...more,
  })
}
