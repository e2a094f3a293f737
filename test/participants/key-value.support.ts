import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import { freeAddresses } from '../../lab/support/fleet/processes.ts'
import { service } from '../../src/client/index.ts'
import { type KeyValueStore, type KvStatus, kv } from '../../src/databases/kv/index.ts'
import { type ProcessEnd, type ServerProcess, storeProcess, storeStatus } from '../../src/demo/local-fleet/index.ts'
import { participant } from '../../src/participant/index.ts'
import type { Fleet } from '../support/fleet.support.ts'
import { concordat, plainEnvironment, quickProgram } from '../support/program.support.ts'
import { until } from '../support/waiting.support.ts'

/** Stores that a test only used, by their configurations. They go on to the next test with the same fleet. */
const idleStores = new WeakMap<Fleet, Map<string, KvProcess>>()

/** A key-value store as an operator runs it: `concordat participant kv --config FILE`, a process of its own. */
export class KvProcess {
  readonly name: string
  readonly address: string
  readonly #process: ServerProcess
  readonly #flags: readonly string[]
  #isUntouched = false

  private constructor(address: string, process: ServerProcess, flags: readonly string[]) {
    this.name = process.name
    this.address = address
    this.#process = process
    this.#flags = flags
  }

  /** Starts one for the test that runs now, and waits until it answers. @param flags how to ask it under TLS */
  static async start(
    fleet: Fleet,
    name: string,
    config: object = {},
    flags: readonly string[] = [],
  ): Promise<KvProcess> {
    const key = JSON.stringify([name, config, flags])
    const idle = idleStores.get(fleet)?.get(key)
    idleStores.get(fleet)?.delete(key)
    const made = idle ?? (await KvProcess.#make(fleet, name, config, flags))
    onTestFinished(async ({ task }) => {
      const hasFailed = task.result?.state === 'fail'
      if (hasFailed) console.error(`--- participant ${name}\n${made.log.split('\n').slice(-25).join('\n')}`)
      if (hasFailed || !(await made.#isAsNew())) {
        await made.kill()
        return
      }
      const stores = idleStores.get(fleet) ?? new Map<string, KvProcess>()
      idleStores.set(fleet, stores.set(key, made))
    })
    if (idle === undefined) await made.restart()
    made.#isUntouched = true
    return made
  }

  static async #make(fleet: Fleet, name: string, config: object, flags: readonly string[]): Promise<KvProcess> {
    const [listen = ''] = await freeAddresses(1)
    const { directory, cluster, addresses: coordinators } = fleet
    // On a busy machine a test may look around for a while before it lets go of a lock.
    const limits = { lockTimeoutMs: 120_000 }
    const all = { cluster, name, listen, coordinators, limits, ...config }
    const process = storeProcess({ directory, config: all, program: quickProgram(), env: plainEnvironment() })
    const made = new KvProcess(listen, process, flags)
    fleet.beforeClose(() => made.kill())
    return made
  }

  /** Whether the test did nothing to the process and left no transaction open. Removes its data. */
  async #isAsNew(): Promise<boolean> {
    const status = this.#isUntouched && this.#flags.length === 0 ? await this.status() : undefined
    if (status === undefined || status.open + status.transactions + status.inDoubtCount > 0) return false
    const store = kv({ name: this.name, address: this.address, timeoutMs: 10_000 })
    for (;;) {
      const { entries, next } = await store.scan({})
      await Promise.all(entries.map(({ key }) => store.delete(key)))
      if (next === undefined) break
    }
    await store.close()
    return true
  }

  /** An application's handle on it; closed with the test. */
  store(timeoutMs = 120_000): KeyValueStore {
    const store = kv({ name: this.name, address: this.address, timeoutMs })
    onTestFinished(() => store.close())
    return store
  }

  /** Starts it again on its data, and waits until it answers. @param through a program that gets its command line, and runs it */
  async restart(through: readonly string[] = []): Promise<void> {
    this.#isUntouched = false
    this.#process.start(through)
    await until(`${this.name} answers`, () => this.status())
  }

  /** Sends a signal that ends it, and says how it ended. */
  end(signal: NodeJS.Signals): Promise<ProcessEnd> {
    this.#isUntouched = false
    return this.#process.end(signal)
  }

  /** Resolves when it has ended by itself. */
  ended(): Promise<ProcessEnd> {
    return this.#process.ended()
  }

  /** For a `Killer`. */
  get process(): ServerProcess {
    this.#isUntouched = false
    return this.#process
  }

  /** Of its latest run. */
  get pid(): number {
    return this.#process.pid ?? 0
  }

  signal(signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.#isUntouched = false
    this.#process.signal(signal)
  }

  kill(): Promise<ProcessEnd> {
    return this.end('SIGKILL')
  }

  /** Undefined when it does not answer. */
  async status(): Promise<KvStatus | undefined> {
    if (this.#flags.length === 0) return storeStatus(this.address).catch(() => undefined)
    const { code, stdout } = await concordat([
      'participant',
      'status',
      '--address',
      this.address,
      '--json',
      ...this.#flags,
    ])
    return code === 0 ? (JSON.parse(stdout) as KvStatus) : undefined
  }

  /** Waits until so many of its branches are in doubt. */
  async inDoubt(count: number): Promise<KvStatus> {
    return until(`${count} branches are in doubt at ${this.name}`, async () => {
      const status = await this.status()
      return status?.inDoubtCount === count && status
    })
  }

  /** What it said. */
  get log(): string {
    return this.#process.log
  }
}

/** A service in the test's process whose vote comes when the test says so: until then a transaction is not decided. */
export class Brake {
  readonly service = service('brake')
  /** Gives the vote. */
  release: () => void = () => {}
  readonly #participant: Awaited<ReturnType<typeof participant>>

  private constructor(made: Awaited<ReturnType<typeof participant>>) {
    this.#participant = made
  }

  static async start(fleet: Fleet): Promise<Brake> {
    let release = (): void => {}
    const released = new Promise<void>((resolve) => {
      release = resolve
    })
    const made = await participant({
      name: 'brake',
      coordinators: fleet.addresses,
      cluster: fleet.cluster,
      journal: join(fleet.directory, 'brake'),
      prepare: () => released,
      commit: () => {},
      abort: () => {},
    })
    const brake = new Brake(made)
    brake.release = release
    onTestFinished(() => {
      release()
      return made.close()
    })
    await until('the coordinators know the brake', async () => {
      const leader = await fleet.leader()
      return leader.participants?.some(({ name, instances }) => name === 'brake' && instances > 0)
    })
    return brake
  }

  /** Its work in a transaction: none. */
  async work(ticket: string): Promise<void> {
    await this.#participant.work(ticket, () => {})
  }
}
