import type { Namespaces } from '../../lab/support/fleet/namespaces.ts'
import type { NodeStatus } from '../../src/coordinator/admin-api/index.ts'
import { newTxid } from './decisions.support.ts'
import { testNamespaces } from './fixtures.support.ts'
import { Fleet, type FleetOptions } from './fleet.support.ts'
import { concordat } from './program.support.ts'
import { until } from './waiting.support.ts'

/** A fleet whose coordinators live in namespaces, seen through the command line in a namespace of its own. */
export class CutFleet {
  readonly net: Namespaces
  readonly fleet: Fleet

  private constructor(net: Namespaces, fleet: Fleet) {
    this.net = net
    this.fleet = fleet
  }

  static async start(net = testNamespaces(), config: FleetOptions['config'] = {}): Promise<CutFleet> {
    const fleet = await Fleet.prepare({ hosts: net.hosts, through: (id) => net.through(id), config })
    fleet.startAll()
    const cut = new CutFleet(net, fleet)
    await cut.leader()
    return cut
  }

  async status(id: number): Promise<NodeStatus | undefined> {
    const { code, stdout } = await this.#run('status', '--coordinators', this.fleet.addressOf(id), '--json')
    return code === 0 ? (JSON.parse(stdout) as { status?: NodeStatus }[])[0]?.status : undefined
  }

  /** Waits for a leader that serves; `not`: one that must have lost its place. */
  leader(not?: number): Promise<NodeStatus> {
    return until('a leader serves', async () => {
      const statuses = await Promise.all(this.fleet.ids.map((id) => this.status(id)))
      return statuses.find((status) => status?.serving === true && status.node !== not)
    })
  }

  /** Presumed abort is a decision like every other: it needs a majority. */
  async decides(through: readonly number[]): Promise<boolean> {
    const addresses = through.map((id) => this.fleet.addressOf(id)).join(',')
    const { code } = await this.#run('outcome', newTxid(), '--settle', '--coordinators', addresses, '--json')
    return code === 0
  }

  #run(...args: readonly string[]) {
    return concordat(args, { through: this.net.through() })
  }
}
