import { freePorts } from '../../../src/demo/local-databases/index.ts'
import { Coordinators } from '../../../src/demo/local-fleet/index.ts'
import { decodeFrame } from '../../../src/protocol/wire/index.ts'
import type { Database } from '../../../test/isolation/database.support.ts'
import { PLAIN_ENVIRONMENT } from './applications.ts'
import { urlsFor } from './databases.ts'
import type { Network } from './network.ts'

const IDS = [1, 2, 3]
const RESOURCES = [
  { name: 'postgres', kind: 'postgres' },
  { name: 'mariadb', kind: 'mysql' },
]

export interface FleetPlan {
  /** The installed `concordat` command. */
  readonly command: string
  readonly directory: string
  readonly databases: readonly Database[]
  readonly network: Network
  readonly onUnexpectedEnd: (line: string) => void
}

/** Three coordinators whose member addresses are proxies. Starts none. */
export async function createFleet({ command, databases, network, ...plan }: FleetPlan): Promise<Coordinators> {
  const ports = await freePorts(IDS.length)
  const proxies = await Promise.all(IDS.map((id, at) => network.listen(dialerOf, `coordinator ${id}`, ports[at]!)))
  const urls = await Promise.all(IDS.map((id) => urlsFor(`coordinator ${id}`, databases, network)))
  return new Coordinators({
    ...plan,
    env: PLAIN_ENVIRONMENT,
    program: [command],
    addresses: proxies.map((port) => `127.0.0.1:${port}`),
    // Small files, so that the log also changes its file during a run.
    config: { cluster: 'evidence', raft: { segmentBytes: 4 * 2 ** 20 } },
    configAt: (at) => ({
      listen: `127.0.0.1:${ports[at]}`,
      resources: RESOURCES.map((resource, index) => ({ ...resource, url: urls[at]![index] })),
    }),
  })
}

/** All peers dial the same address, so only the hello tells them apart. It is one small write, and arrives whole on loopback. */
function dialerOf(first: Buffer): string {
  try {
    const hello = decodeFrame(first, 0, first.length)
    return hello.kind === 'hello' && hello.node !== undefined ? `coordinator ${hello.node.nodeId}` : 'client'
  } catch {
    return 'another program'
  }
}
