import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import type * as localfleet from '../../src/localfleet/index.ts'
import type { NodeStatus } from '../../src/server/index.ts'
import { built, root } from './built.ts'
import { profileFlags } from './worker.ts'

export const CLUSTER = 'bench'
/** However busy the machine is, coordinators that take longer have failed. */
const WAIT_MS_MAX = 120_000

const { Coordinators: Processes, freePorts } = await built<typeof localfleet>('localfleet')

export { freePorts }

/** What differs from three coordinators with all defaults. */
export interface CoordinatorsOptions {
  readonly members?: number
  /** More keys of their configuration files. */
  readonly config?: object
  /** Each serves metrics on one of these. */
  readonly metricsPorts?: readonly number[]
}

/** Coordinators as `concordat serve` runs them, on loopback, each with its own data directory. */
export class Coordinators {
  readonly #processes: localfleet.Coordinators

  private constructor(processes: localfleet.Coordinators) {
    this.#processes = processes
  }

  /** Resolves when one of them leads. */
  static async start(
    directory: string,
    profile: string | undefined,
    { members = 3, config = {}, metricsPorts = [] }: CoordinatorsOptions = {},
  ): Promise<Coordinators> {
    const ports = await freePorts(members)
    const coordinators = new Coordinators(
      new Processes({
        directory,
        addresses: ports.map((port) => `127.0.0.1:${port}`),
        config: { cluster: CLUSTER, ...config },
        program: [...profileFlags(profile), join(root, 'bin/cli/main.js')],
        onUnexpectedEnd: (line) => console.error(`bench: ${line}`),
      }),
    )
    for (const [index, port] of metricsPorts.entries())
      appendFileSync(coordinators.#processes.configFileOf(index + 1), `metrics: { listen: 127.0.0.1:${port} }\n`)
    coordinators.#processes.start()
    try {
      await coordinators.leader()
    } catch (error) {
      await coordinators.stop()
      throw error
    }
    return coordinators
  }

  get addresses(): readonly string[] {
    return this.#processes.addresses
  }

  /** Of those that run. */
  get pids(): readonly number[] {
    return this.#processes.processes.flatMap(({ isRunning, pid }) => (isRunning && pid !== undefined ? [pid] : []))
  }

  /** Starts one that does not run. */
  run(node: number): void {
    this.#processes.processOf(node).start()
  }

  /** SIGKILL; resolves when the process is gone. */
  kill(node: number): Promise<void> {
    return this.#processes.processOf(node).kill()
  }

  /** What each that runs says of itself, the leader first. */
  async status(): Promise<readonly NodeStatus[]> {
    const all = await this.#processes.statuses()
    return all.toSorted((a, b) => Number(b.serving) - Number(a.serving))
  }

  stop(): Promise<void> {
    return this.#processes.stop()
  }

  /** Waits until one of them serves. */
  leader(): Promise<NodeStatus> {
    return waitFor('one of them leads', () => this.#processes.leader())
  }

  /** Waits until every node is connected and has all that the leader has. */
  async whole(): Promise<void> {
    await this.#processes.whole()
  }
}

async function waitFor<T>(what: string, look: () => Promise<T | undefined>): Promise<T> {
  const until = performance.now() + WAIT_MS_MAX
  for (;;) {
    const found = await look()
    if (found !== undefined) return found
    if (performance.now() > until) throw new Error(`waited ${WAIT_MS_MAX} ms in vain until ${what}`)
    await new Promise((resolve) => setTimeout(resolve, 50))
  }
}
