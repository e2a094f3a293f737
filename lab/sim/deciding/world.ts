import { parseGid, type Txid, txidTimeMs } from '../../../src/base/index.ts'
import { META_TABLE, noFaults } from '../databases/index.ts'
import { type Note, SimWorld } from '../kernel/world.ts'
import { DecidingOracle } from './oracle.ts'
import { Replica, type ReplicaOptions, TIMEOUT_MS, type Transaction } from './replica.ts'
import { Script } from './script.ts'
import { Servers, WORK_TABLE } from './servers.ts'

/** A scene that has not ended by then waits for a statement that never comes. */
const SCENE_MS_MAX = 120_000
const RECOVERY_MS_MAX = 90_000

export interface Scene {
  readonly name: string
  readonly synchronousFailover?: boolean
  play(world: DecidingWorld): Promise<void>
}

/** Three databases and any number of replicas, without a coordinator. */
export class DecidingWorld {
  readonly world: SimWorld
  readonly script = new Script()
  readonly oracle: DecidingOracle
  readonly servers: Servers
  readonly transactions: Transaction[] = []
  /** Also the dead ones. A client that is not referenced stops its recovery. */
  readonly replicas: Replica[] = []
  /** How the scene differed from what it expected. That alone breaks no promise. */
  readonly surprises: string[] = []
  readonly #scene: Scene

  constructor(scene: Scene, seed: number, onNote?: (note: Note) => void) {
    const world = new SimWorld({ seed, onNote })
    const engine = (bit: number) => (seed & bit ? 'postgres' : 'mariadb')
    this.#scene = scene
    this.world = world
    this.oracle = new DecidingOracle(world)
    this.servers = new Servers(this, engine(1), engine(2))
  }

  get synchronousFailover(): boolean {
    return this.#scene.synchronousFailover === true
  }

  /** Plays the scene. Then all faults end, and everything must be recovered. A broken promise is in `world.failure`. */
  async play(): Promise<void> {
    const { world } = this
    world.note('WORLD', this.#scene.name)
    world.after(1, async () => {
      const isStuck = await Promise.race([this.#scene.play(this), this.sleep(SCENE_MS_MAX).then(() => true)])
      if (isStuck === true) this.surprises.push('the scene did not end')
      await this.#heal()
      await this.#recover()
      world.stop()
    })
    await world.run(Number.POSITIVE_INFINITY)
  }

  replica(options: ReplicaOptions = {}): Replica {
    const replica = new Replica(this, `app-${this.replicas.length + 1}`, options)
    this.replicas.push(replica)
    return replica
  }

  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.world.after(delayMs, resolve))
  }

  expect(actual: unknown, expected: unknown): void {
    const [seen, wanted] = [JSON.stringify(actual), JSON.stringify(expected)]
    if (seen !== wanted) this.surprises.push(`at ${Math.round(this.world.nowMs)} ms: ${seen} instead of ${wanted}`)
  }

  /** A new replica dies with both other branches prepared, before its COMMIT or before phase two. */
  async abandon(before: 'decide' | 'settle'): Promise<Transaction> {
    const replica = this.replica()
    const gate = this.script.hold(before, { from: replica.process.name })
    this.script.dropAll('settle', { from: replica.process.name })
    const transaction = await replica.begin()
    await gate.reached
    replica.kill()
    gate.open('drop')
    await this.sleep(10)
    this.expect(this.servers.prepared, ['hotels', 'cars'])
    return transaction
  }

  async #heal(): Promise<void> {
    const { world, servers, replicas } = this
    world.note('WORLD', 'all faults end')
    this.script.clear()
    world.network.heal()
    for (const server of servers.all) {
      Object.assign(server.database.faults, noFaults())
      world.process(server.name)?.resume()
      server.start()
      server.isStandby = false
    }
    for (const replica of replicas) {
      replica.process.resume()
      if (replica.server !== servers.flights) replica.moveTo(undefined)
    }
    // Afterwards no late statement can commit a transaction, so an operator may end its branches.
    await this.sleep(TIMEOUT_MS)
    await this.#until(
      () => replicas.filter(({ process, running }) => process.alive && running > 0).length,
      'replicas are busy',
    )
  }

  async #recover(): Promise<void> {
    const { world, servers, oracle } = this
    const operator = this.replica()
    await this.#until(async () => {
      for (const { txid, resource, reason } of (await operator.resolve())?.inDoubt ?? []) {
        if (reason === 'foreign' || reason === 'otherHistory') this.#endByHand(txid, resource, reason)
      }
      return servers.prepared.length + servers.decisions.filter((row) => row === 'commit').length
    }, 'prepared branches or commit rows are left')
    for (const transaction of this.transactions) {
      const { txid, databases } = transaction
      await operator.outcome(transaction)
      for (const name of databases) {
        // After a fork, the deciding database may have lost work.
        if (name === 'flights' && servers.hasForked) continue
        const hasWork = servers[name].database.store.table(WORK_TABLE).cells.get(txid)?.committed !== undefined
        oracle.branchEnded(txid, name, hasWork ? 'committed' : 'aborted')
      }
    }
    world.note('WORLD', 'everything is recovered')
  }

  #endByHand(txid: string, resource: string, reason: string): void {
    const { world, servers, oracle } = this
    // The limit `prepare-below-watermark` of the model.
    const isLate =
      !oracle.isCommitted(txid) && txidTimeMs(txid as Txid) < Number(servers.flights.rows(META_TABLE)[0]?.watermarkMs)
    if (!servers.hasForked && !(isLate && servers.hasClaim(txid as Txid)))
      return world.fail('P7', `${txid} is ${reason} in ${resource}, although no history was lost`)
    world.mark(`deciding: an operator ends a branch, ${reason}`)
    const { database } = servers.all.find(({ name }) => name === resource)!
    for (const { gid } of database.list(0)) {
      if (parseGid(gid)?.txid === txid) database.settleByHand(gid, oracle.isCommitted(txid) ? 'COMMIT' : 'ROLLBACK')
    }
  }

  async #until(countLeft: () => number | Promise<number>, what: string): Promise<void> {
    const dueMs = this.world.nowMs + RECOVERY_MS_MAX
    for (let left = await countLeft(); left > 0; left = await countLeft()) {
      if (this.world.nowMs > dueMs) this.world.fail('liveness', `long after all faults ended, ${left} ${what}`)
      await this.sleep(1_000)
    }
  }
}
