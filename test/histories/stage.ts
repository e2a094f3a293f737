import { freeAddresses, startAll } from '../../lab/support/fleet/processes.ts'
import { Coordinators, type ServerProcess, storeProcess, storeStatus } from '../../src/demo/local-fleet/index.ts'
import { plainEnvironment, program, programInModules, quickProgram, SMALL_LOG } from '../support/program.support.ts'
import { until } from '../support/waiting.support.ts'
import type { StoreAddress } from './messages.ts'

const CLUSTER = 'histories'
const COORDINATORS = 3
const STORES = ['north', 'south']
/** Deadlocks over both participants end by it. */
const LOCK_TIMEOUT_MS = 400

/** Three coordinators and two key-value stores, each a process of its own with its data in `directory`. */
export class HistoryProcesses {
  readonly coordinators: Coordinators
  readonly participants: readonly ServerProcess[]
  readonly stores: readonly StoreAddress[]

  private constructor(directory: string, free: readonly string[], participantFlags: readonly string[]) {
    const addresses = free.slice(0, COORDINATORS)
    this.stores = STORES.map((name, at) => ({ name, address: free[COORDINATORS + at]! }))
    const env = plainEnvironment()
    const config = { cluster: CLUSTER, participants: STORES, ...SMALL_LOG }
    this.coordinators = new Coordinators({ directory, addresses, config, program: quickProgram(), env })
    const main = participantFlags.length === 0 ? program() : programInModules()
    const shared = { cluster: CLUSTER, coordinators: addresses, limits: { lockTimeoutMs: LOCK_TIMEOUT_MS } }
    this.participants = this.stores.map(({ name, address: listen }) =>
      storeProcess({ directory, config: { ...shared, name, listen }, program: [...participantFlags, main], env }),
    )
  }

  /** @param participantFlags Node's flags for the participants: a test breaks them by it */
  static async start(directory: string, participantFlags: readonly string[]): Promise<HistoryProcesses> {
    const free = await freeAddresses(COORDINATORS + STORES.length)
    const stage = new HistoryProcesses(directory, free, participantFlags)
    try {
      await stage.whole()
      return stage
    } catch (error) {
      await stage.stop()
      throw error
    }
  }

  get addresses(): readonly string[] {
    return this.coordinators.addresses
  }

  /** Starts whatever does not run, and waits until all of it serves. */
  async whole(): Promise<void> {
    await startAll([...this.coordinators.processes, ...this.participants])
    await this.coordinators.led()
  }

  /** Waits until no branch is in doubt: nothing of what was begun can happen any more. */
  async settled(): Promise<void> {
    for (const { name, address } of this.stores) {
      await until(`nothing is in doubt at ${name}`, async () => {
        const status = await storeStatus(address).catch(() => undefined)
        return status?.inDoubtCount === 0
      })
    }
  }

  async stop(): Promise<void> {
    await Promise.all([...this.coordinators.processes, ...this.participants].map((each) => each.kill()))
  }
}
