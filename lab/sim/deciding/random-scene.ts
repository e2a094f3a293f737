import type { Prng } from '../../../src/base/index.ts'
import type { DatabaseName, Replica } from './replica.ts'
import { STEPS } from './script.ts'
import { ACCOUNTS } from './servers.ts'
import type { DecidingWorld, Scene } from './world.ts'

export interface RandomSceneSize {
  readonly replicas: number
  readonly transactions: number
  /** At most 15 s, so that no PREPARE arrives after its claim was deleted: the limit `early-claim-deletion` of the model. */
  readonly durationMs: number
  /** Whether the deciding database is also copied, restored, and fails over asynchronously. */
  readonly forks: boolean
  readonly synchronousFailover: boolean
}

const COMBINATIONS: readonly (readonly DatabaseName[])[] = [
  ['flights', 'hotels'],
  ['cars', 'flights'],
  ['hotels', 'cars'],
  ['flights', 'hotels', 'cars'],
]

/** Replicas run transactions, ask for outcomes and recover, while processes die and pause, and statements are late or lost. */
export function randomScene(size: RandomSceneSize): Scene {
  const { synchronousFailover } = size
  return { name: `random faults: ${JSON.stringify(size)}`, synchronousFailover, play: (w) => new Chaos(w, size).play() }
}

class Chaos {
  readonly #w: DecidingWorld
  readonly #size: RandomSceneSize
  readonly #random: Prng
  #isFailingOver = false

  constructor(w: DecidingWorld, size: RandomSceneSize) {
    this.#w = w
    this.#size = size
    this.#random = w.world.random('chaos')
  }

  async play(): Promise<void> {
    const [w, random] = [this.#w, this.#random]
    const { replicas, transactions, durationMs, forks } = this.#size
    const repeat = (times: number, act: () => Promise<unknown> | undefined): Promise<unknown>[] =>
      Array.from({ length: times }, () => w.sleep(random.below(durationMs)).then(act))
    const seconds = Math.ceil(durationMs / 1_000)
    for (let count = 0; count < replicas; count++) this.#startReplica()
    for (const { database } of w.servers.all) {
      Object.assign(database.faults, { slowChance: random.pick([0, 0.01]), slowMs: [1, 1_500], settleMs: [0, 3] })
    }
    await Promise.all([
      ...repeat(transactions, () => void this.#transact()),
      ...repeat(Math.ceil(transactions / 2), () => void this.#ask()),
      ...repeat(seconds, () => void this.#anyReplica()?.resolve()),
      ...repeat(seconds * random.pick([1, 3]), () => this.#ambush()),
      ...repeat(Math.ceil(seconds / random.pick([2, 10])), () => this.#strikeServer()),
      ...repeat(w.synchronousFailover ? random.between(1, 2) : 0, () => this.#failOver()),
      ...repeat(forks ? random.between(1, 3) : 0, () => this.#fork()),
      ...repeat(forks ? seconds : 0, () => void this.#move()),
    ])
  }

  #startReplica(): void {
    const random = this.#random
    const databases = random.chance(0.2) ? { databases: ['flights', 'hotels'] as const } : {}
    this.#w.replica({ ...databases, wallOffsetMs: random.between(0, 2_000) - 1_000 })
  }

  #anyReplica(): Replica | undefined {
    const running = this.#w.replicas.filter(({ process }) => process.alive && !process.paused)
    return running.length === 0 ? undefined : this.#random.pick(running)
  }

  #transact(): void {
    const replica = this.#anyReplica()
    if (replica === undefined) return
    const known = COMBINATIONS.filter((names) => names.every((name) => replica.databases.includes(name)))
    void replica.begin(this.#random.pick(known), this.#random.chance(0.3) ? this.#random.below(ACCOUNTS) : undefined)
  }

  #ask(): void {
    const { transactions } = this.#w
    const transaction = transactions.at(-1 - this.#random.below(this.#random.pick([2, transactions.length + 1])))
    if (transaction !== undefined)
      void this.#anyReplica()?.outcome(transaction, transactions.length % 2 === 0 ? 'always' : 'ifPrepared')
  }

  /** Waits for a statement. Its sender dies or pauses, or does not; the statement is late, and may be lost. */
  async #ambush(): Promise<void> {
    const [w, random] = [this.#w, this.#random]
    const gate = w.script.hold(random.pick(STEPS))
    const arrival = await Promise.race([gate.reached, w.sleep(1_000)])
    const victim = w.replicas.find(({ process }) => process.alive && process.name === arrival?.from)
    if (victim === undefined) return gate.open()
    const blow = random.pick(['killed', 'killed', 'power', 'pause', 'none', 'none'] as const)
    w.world.mark(`deciding: ambush at ${arrival?.step}`)
    if (blow === 'pause') victim.process.pause()
    else if (blow !== 'none') {
      victim.kill(blow)
      this.#startReplica()
    }
    await w.sleep(random.pick([0, 0, 700, 3_000]))
    gate.open(random.pick(['pass', 'pass', 'drop', 'loseAnswer', 'terminate']))
    if (blow !== 'pause') return
    await w.sleep(random.between(0, 6_000))
    victim.process.resume()
  }

  async #strikeServer(): Promise<void> {
    const [w, random] = [this.#w, this.#random]
    const server = random.pick(w.servers.all)
    const process = w.world.process(server.name)
    const blow = random.pick(['killed', 'power', 'pause'] as const)
    if (blow === 'pause') process?.pause()
    else server.kill(blow)
    await w.sleep(random.between(10, 2_000))
    process?.resume()
    server.start()
  }

  async #failOver(): Promise<void> {
    if (this.#isFailingOver) return
    this.#isFailingOver = true
    const promote = this.#w.servers.stallStandby()
    await this.#w.sleep(this.#random.between(0, 1_500))
    promote()
    this.#isFailingOver = false
  }

  /** A copy runs beside the original, or replaces it and loses what was committed meanwhile. */
  async #fork(): Promise<void> {
    const [w, random] = [this.#w, this.#random]
    if (this.#isFailingOver) return
    const copy = w.servers.copy(
      random.pick(w.synchronousFailover ? ['raw', 'restored'] : ['raw', 'restored', 'promoted']),
    )
    await w.sleep(random.between(0, 3_000))
    if (!this.#isFailingOver && random.chance(0.5)) w.servers.replaceBy(copy)
  }

  /** A replica's address leads to another server. Its pool may keep connections to the previous one. */
  #move(): void {
    const [{ servers }, random] = [this.#w, this.#random]
    const server = random.pick(servers.all.filter(({ name, isLost }) => name.startsWith('flights') && !isLost))
    const target = server === servers.flights ? undefined : server
    if (random.chance(0.5)) this.#anyReplica()?.moveTo(target)
    else this.#anyReplica()?.leadTo(target)
  }
}
