import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import { parse, stringify } from 'yaml'
import type { Txid } from '../../src/base/index.ts'
import { systemClock } from '../../src/base/index.ts'
import { RemoteCoordinators } from '../../src/client/index.ts'
import { askLeader, askStatus, type NodeStatus } from '../../src/coordinator/admin-api/index.ts'
import type { ServerConfigInput } from '../../src/coordinator/config/index.ts'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { Coordinators, type ProcessEnd, type ServerProcess } from '../../src/demo/local-fleet/index.ts'
import type { Knowledge } from '../../src/protocol/index.ts'
import { tcpNetwork } from '../../src/protocol/wire/index.ts'
import { atEndOfFile } from './end-of-file.support.ts'
import {
  type CommandEnd,
  concordat,
  LONG_TIMEOUT,
  plainEnvironment,
  quickProgram,
  SMALL_LOG,
} from './program.support.ts'
import { until } from './waiting.support.ts'

/** What differs from a plain fleet of three without databases. */
export interface FleetOptions {
  readonly size?: number
  /** The lowest node id. Default 1. */
  readonly firstId?: number
  readonly cluster?: string
  readonly config?: Partial<ServerConfigInput>
  /** The leader keeps its place when a process or a disk stands still for two seconds; see `steadyLeader`. */
  readonly isSteady?: boolean
  /** Environment of the coordinators, for secrets in their configuration. */
  readonly env?: Readonly<Record<string, string>>
  /** Where each coordinator listens; 127.0.0.1 for all when left out. */
  readonly hosts?: readonly string[]
  /** A program that each coordinator is started through; see `start`. */
  readonly through?: (id: number) => readonly string[]
}

/** The configuration of a steady fleet's coordinators, except the first one. */
const PATIENT = { raft: { ...SMALL_LOG.raft, electionTimeoutMs: 3_000 } } as const

/** How long a status or a command's answer may take, in ms. Their defaults are too short for a busy machine. */
const ANSWER_MS = 10_000

/** By their options. */
const idleFleets = new Map<string, Fleet>()

async function closeIdleFleets(): Promise<void> {
  const fleets = [...idleFleets.values()]
  idleFleets.clear()
  await Promise.all(fleets.map((fleet) => fleet.close()))
}

/** Coordinators as an operator runs them: `concordat serve --config FILE`, each a process of its own. */
export class Fleet {
  readonly cluster: string
  readonly #home: string
  /** A folder for the test that runs now. */
  #directory: string
  readonly #coordinators: Coordinators
  readonly #through: (id: number) => readonly string[]
  readonly #beforeClose: (() => Promise<unknown>)[] = []
  #isUntouched = false

  private constructor(
    cluster: string,
    directory: string,
    coordinators: Coordinators,
    through: FleetOptions['through'],
  ) {
    this.cluster = cluster
    this.#home = directory
    this.#directory = directory
    this.#coordinators = coordinators
    this.#through = through ?? (() => [])
  }

  /**
   * Starts a fleet for the test that runs now, and waits for its leader. When the test fails, the coordinators' logs are
   * printed. A fleet that the test only used goes on to the next test of the file that asks for the same one: three
   * processes cost more than most tests.
   */
  static async start(options: FleetOptions = {}): Promise<Fleet> {
    const key = options.through === undefined ? JSON.stringify(options) : undefined
    const idle = key === undefined ? undefined : idleFleets.get(key)
    if (key !== undefined) idleFleets.delete(key)
    const fleet = idle ?? (await Fleet.#make(options))
    fleet.#isUntouched = false
    fleet.#directory = mkdtempSync(join(fleet.#home, 'test-'))
    chmodSync(fleet.#directory, 0o755)
    onTestFinished(({ task }) => fleet.#testFinished(task.result?.state === 'fail', key))
    fleet.startAll()
    if (options.isSteady === true) await fleet.steady()
    else await fleet.leader()
    fleet.#isUntouched = true
    return fleet
  }

  /** A fleet for this test alone, with no coordinator started yet. */
  static async prepare(options: FleetOptions = {}): Promise<Fleet> {
    const fleet = await Fleet.#make(options)
    onTestFinished(({ task }) => fleet.#testFinished(task.result?.state === 'fail', undefined))
    return fleet
  }

  static async #make(options: FleetOptions): Promise<Fleet> {
    const { size = 3, firstId = 1, cluster = 'test', config = {}, hosts = [], env = {}, through } = options
    const directory = mkdtempSync(join(tmpdir(), 'cdt-test-'))
    chmodSync(directory, 0o755)
    const addresses = (await freePorts(size)).map((port, index) => `${hosts[index] ?? '127.0.0.1'}:${port}`)
    const coordinators = new Coordinators({
      directory,
      addresses,
      firstId,
      config: { cluster, resolver: { scanMs: 500, graceMs: 500 }, ...SMALL_LOG, ...config },
      configAt: (index) => (options.isSteady === true && index > 0 ? PATIENT : {}),
      program: quickProgram(),
      env: { ...plainEnvironment(), ...env },
    })
    return new Fleet(cluster, directory, coordinators, through)
  }

  async #testFinished(hasFailed: boolean, key: string | undefined): Promise<void> {
    if (hasFailed) console.error(this.logs())
    const isReusable = key !== undefined && !idleFleets.has(key) && !hasFailed && (await this.#isAsNew())
    if (!isReusable) return this.close()
    if (idleFleets.size === 0) atEndOfFile(closeIdleFleets)
    idleFleets.set(key, this)
  }

  /** Whether the test did nothing to its processes and files, and left no transaction open. */
  async #isAsNew(): Promise<boolean> {
    if (!this.#isUntouched) return false
    const statuses = await Promise.all(this.ids.map((id) => this.status(id)))
    return statuses.every((status) => status?.transactions.preparing === 0 && status.transactions.decided === 0)
  }

  get directory(): string {
    return this.#directory
  }

  get addresses(): readonly string[] {
    return this.#coordinators.addresses
  }

  get ids(): readonly number[] {
    return this.#coordinators.members.map(({ id }) => id)
  }

  get running(): readonly number[] {
    return this.ids.filter((id) => this.#coordinators.processOf(id).isRunning)
  }

  addressOf(id: number): string {
    return this.#coordinators.members.find((member) => member.id === id)!.address
  }

  configOf(id: number): string {
    this.#isUntouched = false
    return this.#coordinators.configFileOf(id)
  }

  pidOf(id: number): number | undefined {
    return this.#touch(id).pid
  }

  /** For a `Killer`. */
  get processes(): readonly ServerProcess[] {
    return this.ids.map((id) => this.#touch(id))
  }

  /** The process of the coordinator that leads and serves, once there is one. */
  async leaderProcess(): Promise<ServerProcess> {
    return this.#touch((await this.leader()).node)
  }

  dataOf(id: number): string {
    this.#isUntouched = false
    return this.#coordinators.dataOf(id)
  }

  logOf(id: number): string {
    return this.#coordinators.processOf(id).log
  }

  /** The last lines of every coordinator's log. */
  logs(): string {
    const lastOf = (id: number): string => this.logOf(id).trimEnd().split('\n').slice(-25).join('\n')
    return this.ids
      .filter((id) => this.#coordinators.processOf(id).pid !== undefined)
      .map((id) => `--- coordinator ${id}\n${lastOf(id)}`)
      .join('\n')
  }

  /**
   * Makes a node that waits to be added, with an empty directory; it is not started. Its contacts are those that are there.
   *
   * @returns its member's address, as the commands take it: `4=127.0.0.1:7404`
   */
  async join(id: number, config: Partial<ServerConfigInput> = {}): Promise<string> {
    this.#isUntouched = false
    const [port] = await freePorts(1)
    const member = { id, address: `127.0.0.1:${port}` }
    this.#coordinators.add(member, { members: [...this.#coordinators.members, member], join: true, ...config })
    return `${id}=${member.address}`
  }

  /** Runs a command of an operator against this fleet. */
  operator(...args: readonly string[]): Promise<CommandEnd> {
    this.#isUntouched = false
    // Other commands wait for a leader that long, also in tests that have none.
    const usual = args[0] === 'status' ? LONG_TIMEOUT : ['--timeout', String(ANSWER_MS)]
    const patience = args.includes('--timeout') ? [] : usual
    return concordat([...args, ...patience, '--coordinators', this.addresses.join(',')])
  }

  startAll(): void {
    for (const id of this.ids) this.start(id)
  }

  /** Changes keys of a configuration that is not in use. */
  rewrite(id: number, changes: Partial<ServerConfigInput>): void {
    const file = this.configOf(id)
    writeFileSync(file, stringify({ ...parse(readFileSync(file, 'utf8')), ...changes }))
  }

  /** @param through a program to run instead, which gets the coordinator's command line and must `exec` it */
  start(id: number, through: readonly string[] = this.#through(id)): void {
    this.#coordinators.processOf(id).start(through)
  }

  /** SIGKILL; resolves when the process is gone. */
  async kill(...ids: readonly number[]): Promise<void> {
    await Promise.all(ids.map((id) => this.end(id, 'SIGKILL')))
  }

  /** Sends a signal that ends the process, and says how it ended. */
  end(id: number, signal: NodeJS.Signals): Promise<ProcessEnd> {
    return this.#touch(id).end(signal)
  }

  /** Resolves when the process has ended by itself. */
  async ended(id: number): Promise<void> {
    await this.#coordinators.processOf(id).ended()
  }

  /** SIGSTOP or SIGCONT. */
  signal(id: number, signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.#touch(id).signal(signal)
  }

  /** One coordinator's own view, or undefined when it does not answer. */
  status(id: number): Promise<NodeStatus | undefined> {
    return askStatus(this.addressOf(id), { timeoutMs: ANSWER_MS }).catch(() => undefined)
  }

  /** The view of the coordinator that leads and serves, once there is one. `not`: one that is stopped or about to be. */
  leader(not?: number): Promise<NodeStatus> {
    return this.#coordinators.led(not)
  }

  /**
   * Waits for a leader with a long election timeout, in a fleet with `isSteady`. The first coordinator has the usual short
   * one, so that elections end soon. When it has won, it hands the leadership over. As a follower it deposes no leader,
   * because the others refuse its pre-vote.
   */
  steadyLeader(): Promise<NodeStatus> {
    return this.#transferUntil((node) => node !== this.ids[0], undefined)
  }

  /** Waits until a fleet with `isSteady` is whole, and all follow its steady leader. */
  async steady(): Promise<void> {
    await this.steadyLeader()
    await this.whole()
  }

  /** Makes this coordinator the leader. */
  transferTo(id: number): Promise<NodeStatus> {
    return this.#transferUntil((node) => node === id, id)
  }

  #transferUntil(isWanted: (node: number) => boolean, to: number | undefined): Promise<NodeStatus> {
    return until('the leadership is transferred', async () => {
      const leader = await this.leader()
      if (isWanted(leader.node)) return leader
      // The leader refuses until its successor has answered it.
      const question = { method: 'transfer', node: to } as const
      await askLeader([this.addressOf(leader.node)], question, { timeoutMs: ANSWER_MS }).catch(() => {})
      return undefined
    })
  }

  /** Waits until every coordinator runs, and has applied all that the leader has. */
  async whole(): Promise<void> {
    await this.#coordinators.whole()
  }

  /** What the leader knows of a transaction, without changing anything. */
  async outcome(txid: string): Promise<Knowledge> {
    return await until('the leader tells an outcome', async () => {
      const question = { method: 'outcome', txid: txid as Txid, cluster: undefined, settle: false } as const
      return await askLeader(this.addresses, question, { timeoutMs: 2_000 }).catch(() => undefined)
    })
  }

  /** The real client's port to this fleet; closed with the test. */
  port(name = 'test'): RemoteCoordinators {
    const port = new RemoteCoordinators({
      addresses: this.addresses.map((address) => ({ host: '127.0.0.1', port: Number(address.split(':')[1]) })),
      tls: undefined,
      name,
      clusterId: undefined,
      network: tcpNetwork(),
      clock: systemClock,
      random: Math.random,
      logger: quiet,
    })
    onTestFinished(() => port.close())
    return port
  }

  /** Runs `task` before the coordinators end, which may be after several tests. */
  beforeClose(task: () => Promise<unknown>): void {
    this.#beforeClose.push(task)
  }

  async close(): Promise<void> {
    await Promise.all(this.#beforeClose.map((task) => task()))
    // A stopped process takes no other signal than this.
    await this.kill(...this.running)
    rmSync(this.#home, { recursive: true, force: true })
  }

  /** For a use after which it is not as new. */
  #touch(id: number): ServerProcess {
    this.#isUntouched = false
    return this.#coordinators.processOf(id)
  }
}

const nothing = (): void => {}
const quiet = { debug: nothing, info: nothing, warn: nothing, error: nothing }
