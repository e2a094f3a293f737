import { ByteWriter, type NodeId } from '../../../src/base/index.ts'
import { forceNewCluster } from '../../../src/consensus/replica/index.ts'
import { encodeCommands } from '../../../src/coordinator/ledger/index.ts'
import { parseEndpoint } from '../../../src/protocol/wire/parse-endpoint.ts'
import { SimDisk } from '../disk/sim-disk.ts'
import type { FleetOrigin } from '../fleet/fleet.ts'
import { DATA_DIRECTORY } from '../fleet/node.ts'
import type { SimWorld } from '../kernel/world.ts'
import type { LogHistory } from '../oracle/index.ts'
import type { SimLog } from './sim-log.ts'

/** The data directories of a log as they were at one moment. */
export class LogCopy {
  readonly source: SimLog
  readonly history: LogHistory
  /** True: one directory is recovered, with a guard. False: all directories start as they are. */
  readonly isGuarded: boolean
  /** The last entry in the directories. */
  readonly index: number
  readonly #world: SimWorld
  readonly #disks = new Map<NodeId, SimDisk>()

  /** @param source must be at rest */
  constructor(world: SimWorld, source: SimLog, name: string, isGuarded: boolean) {
    const { nodes, raftChecks } = source.fleet
    const random = world.random(name)
    this.source = source
    this.history = source.history.copy(name, isGuarded)
    this.isGuarded = isGuarded
    this.index = raftChecks.committedIndex
    this.#world = world
    for (const { nodeId, disk } of isGuarded ? [random.pick(nodes)] : nodes) {
      const copy = new SimDisk(world, random)
      copy.copyFrom(disk)
      this.#disks.set(nodeId, copy)
    }
  }

  /** Calls `start` when a fleet can start from the directories. */
  prepare(start: (origin: FleetOrigin) => void): void {
    if (this.isGuarded) this.#recover(start)
    else start({ disks: this.#disks, index: this.index })
  }

  /** Does what `concordat recover` does. */
  #recover(start: (origin: FleetOrigin) => void): void {
    const [nodeId, disk] = [...this.#disks][0]!
    const { address } = this.source.fleet.nodes.find((node) => node.nodeId === nodeId)!
    const reason = 'the original is unreachable'
    this.#world.spawn({
      name: `${this.history.name}-recover`,
      host: '127.0.6.1',
      main: async (process) => {
        const { clock, later } = process
        const guard = new ByteWriter()
        encodeCommands([{ kind: 'guard', beforeMs: clock.wallMs(), reason }], guard)
        const place = { disk: disk.attach(process), directory: DATA_DIRECTORY, endpoint: parseEndpoint(address) }
        const { after } = await forceNewCluster({ ...place, payloads: [guard.finish()], reason, clock, later })
        process.exit()
        this.#world.after(0, () => start({ disks: this.#disks, index: after.last.index }))
      },
    })
  }
}
