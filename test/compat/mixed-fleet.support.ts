import { join } from 'node:path'
import { expect, onTestFinished } from 'vitest'
import { askLeader, type NodeStatus } from '../../src/coordinator/admin-api/index.ts'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { Coordinators, type ServerProcess } from '../../src/demo/local-fleet/index.ts'
import { takeBackup } from '../../src/operator/backup/index.ts'
import { testFolder } from '../support/fixtures.support.ts'
import { plainEnvironment, SMALL_LOG } from '../support/program.support.ts'
import { until } from '../support/waiting.support.ts'
import type { Bookings } from './bookings.support.ts'
import { buildOf, NODE_FLAGS, type Release } from './releases.support.ts'

const NODES = [1, 2, 3] as const

const CONFIG = {
  cluster: 'upgrade',
  raft: { ...SMALL_LOG.raft, electionTimeoutMs: 600 },
  resolver: { scanMs: 500, graceMs: 500 },
  // Snapshots are frequent, so each restart reads one that the earlier process wrote.
  snapshots: { bytes: 1024, tailBytes: 512 },
}

/** More entries than the log keeps before a snapshot with this configuration. */
const TAIL_ENTRIES_MAX = 80

const ASK = { timeoutMs: 120_000 }

/** The level of errors in the log output. Only fatal errors have a higher one. */
const ERROR_LEVEL = 50

/** A line of a coordinator's log output. */
interface LogLine {
  readonly level: number
  readonly msg: string
  readonly index?: number
}

/** Three coordinators, each of which can run either release on the same configuration file and data directory. */
export class MixedFleet {
  readonly addresses: readonly string[]
  readonly #folder = testFolder()
  readonly #coordinators: Readonly<Record<Release, Coordinators>>
  /** The nodes that should be running. */
  readonly #running = new Map<number, Release>()
  #backups = 0

  private constructor(addresses: readonly string[], { urls }: Bookings) {
    this.addresses = addresses
    const resources = [
      { name: 'flights', kind: 'postgres', url: urls.flights },
      { name: 'hotels', kind: 'mysql', url: urls.hotels },
    ]
    const plan = { directory: this.#folder, addresses, config: { ...CONFIG, resources }, env: plainEnvironment() }
    const of = (release: Release) => new Coordinators({ ...plan, program: [...NODE_FLAGS, buildOf(release).command] })
    this.#coordinators = { previous: of('previous'), current: of('current') }
    onTestFinished(({ task }) => this.#close(task.result?.state === 'fail'))
  }

  static async start(release: Release, bookings: Bookings): Promise<MixedFleet> {
    const addresses = (await freePorts(NODES.length)).map((port) => `127.0.0.1:${port}`)
    const fleet = new MixedFleet(addresses, bookings)
    await Promise.all(NODES.map((node) => fleet.start(node, release)))
    return fleet
  }

  /** Starts a node, and waits until it reports the release's version and has caught up with the leader. */
  async start(node: number, release: Release): Promise<void> {
    this.#running.set(node, release)
    this.#processOf(node).start()
    const { version } = await this.#until(`node ${node} answers`, () => this.#status(node))
    expect(version).toBe(buildOf(release).version)
    const { commitIndex } = await this.leader()
    await this.#until(`node ${node} has caught up`, async () => {
      return ((await this.#status(node))?.lastApplied ?? -1) >= commitIndex
    })
  }

  async stop(node: number, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    this.#assertAllRun()
    const process = this.#processOf(node)
    this.#running.delete(node)
    expect(await process.end(signal)).toMatchObject(signal === 'SIGTERM' ? { code: 0 } : { signal })
  }

  /** Starts a stopped node only after the others have compacted the entries that it lacks. */
  async startFromSnapshot(node: number, release: Release): Promise<void> {
    const goal = (await this.leader()).lastIndex + TAIL_ENTRIES_MAX
    const hasCompacted = (other: number) => this.#logged(other, 'took a snapshot').some(({ index }) => index! > goal)
    await this.#until('the log is compacted', () => [...this.#running.keys()].every(hasCompacted))
    const installed = () => this.#logged(node, 'installed a snapshot').length
    const before = installed()
    await this.start(node, release)
    await this.#until(`node ${node} has installed a snapshot`, () => installed() > before)
  }

  leader(): Promise<NodeStatus> {
    return this.#until('a leader serves', async () => {
      const serving = (await this.#statuses()).filter((status) => status?.serving === true)
      return serving.sort((a, b) => b!.term - a!.term)[0]
    })
  }

  /** Transfers the leadership to `node`, and waits until `work` has run entirely within one of its terms. */
  async lead(node: number, work: () => Promise<unknown> = async () => {}): Promise<void> {
    await this.#until(`node ${node} leads`, async () => {
      const leader = await this.leader()
      if (leader.node !== node) {
        // The leader refuses until its successor has answered it.
        await askLeader([this.#addressOf(leader.node)], { method: 'transfer', node }, ASK).catch(() => {})
        return false
      }
      await work()
      return (await this.leader()).term === leader.term
    })
  }

  /** Compares the digests of all ledgers at the same log index. The applications must be paused. */
  async expectEqualLedgers(): Promise<void> {
    const backups = await this.#until('all nodes have applied the same entries', async () => {
      const applied = new Set((await this.#statuses()).map((status) => status?.lastApplied))
      if (applied.size > 1 || applied.has(undefined)) return undefined
      const taken = await Promise.all(this.addresses.map((address) => takeBackup([address], this.#backupFile(), ASK)))
      return taken.every(({ index }) => index === taken[0]!.index) && taken
    })
    expect(backups.map(({ digest }) => digest)).toEqual(NODES.map(() => backups[0]!.digest))
  }

  /** A coordinator survives some faults, such as an unreadable snapshot, and only logs them. */
  errors(): readonly LogLine[] {
    return NODES.flatMap((node) => this.#logOf(node)).filter(({ level }) => level >= ERROR_LEVEL)
  }

  #backupFile(): string {
    return join(this.#folder, `${++this.#backups}.backup`)
  }

  #addressOf(node: number): string {
    return this.addresses[node - 1]!
  }

  /** Both releases append to the same log file, so either will do for a stopped node. */
  #processOf(node: number): ServerProcess {
    return this.#coordinators[this.#running.get(node) ?? 'current'].processOf(node)
  }

  #status(node: number): Promise<NodeStatus | undefined> {
    return this.#coordinators.current.status(node)
  }

  #statuses(): Promise<(NodeStatus | undefined)[]> {
    return Promise.all([...this.#running.keys()].map((node) => this.#status(node)))
  }

  #logOf(node: number): readonly LogLine[] {
    const lines = this.#processOf(node).log.match(/^\{.*\}$/gm) ?? []
    return lines.map((line) => JSON.parse(line) as LogLine)
  }

  #logged(node: number, message: string): readonly LogLine[] {
    return this.#logOf(node).filter(({ msg }) => msg === message)
  }

  #lastLines(node: number, count: number): string {
    return this.#processOf(node).log.trimEnd().split('\n').slice(-count).join('\n')
  }

  /** Fails at once if a coordinator exits by itself. */
  #until<T>(what: string, check: () => Promise<T | undefined | false> | T | undefined | false): Promise<T> {
    return until(what, () => {
      this.#assertAllRun()
      return check()
    })
  }

  #assertAllRun(): void {
    for (const [node, release] of this.#running) {
      if (this.#processOf(node).isRunning) continue
      throw new Error(`node ${node} of the ${release} release has exited:\n${this.#lastLines(node, 3)}`)
    }
  }

  async #close(hasFailed: boolean): Promise<void> {
    if (hasFailed) for (const node of NODES) console.error(`--- node ${node}\n${this.#lastLines(node, 25)}`)
    await Promise.all([...this.#running.keys()].map((node) => this.#processOf(node).kill()))
  }
}
