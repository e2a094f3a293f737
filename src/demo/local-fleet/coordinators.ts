import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { stringify } from 'yaml'
import { askStatus, type NodeStatus } from '../../coordinator/admin-api/index.ts'
import { type ProcessPlan, ServerProcess } from './server-process.ts'
import { until } from './until.ts'

/** A coordinator's id, and where it listens. */
export interface CoordinatorMember {
  readonly id: number
  readonly address: string
}

/** How to run coordinators on this machine. */
export interface CoordinatorsPlan extends Pick<ProcessPlan, 'env' | 'onUnexpectedEnd'> {
  /** Each coordinator has a folder in it, for its configuration, its log and its data. */
  readonly directory: string
  /** `host:port` of each coordinator. */
  readonly addresses: readonly string[]
  /** The lowest id. Default: 1. */
  readonly firstId?: number
  /** The keys that all configuration files share, besides `members`. */
  readonly config: object
  /** More keys for the coordinator at this index of `addresses`. */
  readonly configAt?: (index: number) => object
  /** Node's arguments that run the `concordat` command. */
  readonly program: readonly string[]
}

const STATUS_MS_MAX = 1_000

/** Coordinators as an operator runs them: `concordat serve --config FILE`, each in a process of its own. */
export class Coordinators {
  readonly #plan: CoordinatorsPlan
  readonly #members: CoordinatorMember[] = []
  readonly #processes = new Map<number, ServerProcess>()

  /** Writes their configuration files, and starts none. */
  constructor(plan: CoordinatorsPlan) {
    this.#plan = plan
    const members = plan.addresses.map((address, index) => ({ id: (plan.firstId ?? 1) + index, address }))
    for (const [index, member] of members.entries()) this.add(member, { members, ...plan.configAt?.(index) })
  }

  /** Adds a coordinator without starting it. @param config more keys of its configuration file */
  add(member: CoordinatorMember, config: object): void {
    const { id } = member
    const { env, onUnexpectedEnd, program } = this.#plan
    const configFile = this.configFileOf(id)
    mkdirSync(this.#homeOf(id), { recursive: true })
    writeFileSync(configFile, stringify({ node: id, data: './data', ...this.#plan.config, ...config }))
    this.#members.push(member)
    const made = new ServerProcess({
      name: `coordinator ${id}`,
      args: [...program, 'serve', '--config', configFile],
      env,
      logFile: join(this.#homeOf(id), 'log'),
      ask: () => askStatus(member.address, { timeoutMs: STATUS_MS_MAX }),
      onUnexpectedEnd,
    })
    this.#processes.set(id, made)
  }

  get addresses(): readonly string[] {
    return this.#members.map(({ address }) => address)
  }

  get members(): readonly CoordinatorMember[] {
    return this.#members
  }

  get processes(): readonly ServerProcess[] {
    return [...this.#processes.values()]
  }

  /** @throws Error when there is none with this id */
  processOf(id: number): ServerProcess {
    const found = this.#processes.get(id)
    if (found === undefined) throw new Error(`there is no coordinator ${id}`)
    return found
  }

  configFileOf(id: number): string {
    return join(this.#homeOf(id), 'concordat.yaml')
  }

  dataOf(id: number): string {
    return join(this.#homeOf(id), 'data')
  }

  /** Starts those that are not running. */
  start(): void {
    for (const process of this.processes) process.start()
  }

  /** Stops all permanently with SIGTERM, and kills those that do not exit in time. */
  async stop(): Promise<void> {
    await Promise.all(this.processes.map((process) => process.stop()))
  }

  /** A coordinator's own view. Undefined when it does not answer. */
  status(id: number): Promise<NodeStatus | undefined> {
    const address = this.#members.find((member) => member.id === id)?.address ?? ''
    return askStatus(address, { timeoutMs: STATUS_MS_MAX }).catch(() => undefined)
  }

  /** The views of those that run and answer. */
  async statuses(): Promise<readonly NodeStatus[]> {
    const running = this.#members.filter(({ id }) => this.processOf(id).isRunning)
    const statuses = await Promise.all(running.map(({ id }) => this.status(id)))
    return statuses.filter((status) => status !== undefined)
  }

  /** The view of the coordinator that leads and serves. Undefined when none does. */
  async leader(): Promise<NodeStatus | undefined> {
    const serving = (await this.statuses()).filter((status) => status.serving)
    // An old leader may not know yet that it was deposed. The highest term wins.
    return serving.sort((a, b) => b.term - a.term)[0]
  }

  /** The process of the coordinator that leads and serves, if one does. */
  async leaderProcess(): Promise<ServerProcess | undefined> {
    const leader = await this.leader()
    return leader && this.processOf(leader.node)
  }

  /** Waits until a coordinator leads and serves. @param not a node to ignore, because it is stopped, or about to be */
  led(not?: number): Promise<NodeStatus> {
    return until('a leader serves', async () => {
      const leader = await this.leader()
      return leader?.node !== not && leader
    })
  }

  /** Waits until all coordinators are connected to a leader, and have applied everything that it has applied. */
  async whole(): Promise<void> {
    await until('every coordinator has caught up', () => this.#isWhole())
  }

  async #isWhole(): Promise<boolean> {
    const leader = await this.leader()
    if (leader === undefined || !leader.members.every(({ connected, lag = 0 }) => connected && lag === 0)) return false
    // A follower learns from the next message what is committed. Until then it has the entry, but has not applied it.
    const statuses = await this.statuses()
    const members = statuses.filter(({ node }) => leader.members.some((member) => member.node === node))
    return (
      members.length === leader.members.length && members.every(({ lastApplied }) => lastApplied >= leader.lastApplied)
    )
  }

  #homeOf(id: number): string {
    return join(this.#plan.directory, `coordinator-${id}`)
  }
}
