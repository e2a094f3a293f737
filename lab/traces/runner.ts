import { setTimeout as sleep } from 'node:timers/promises'
import type { Deployment } from './databases.ts'
import type { Link } from './link.ts'
import * as production from './product.ts'
import { Recorder, Recording } from './recorder.ts'
import { KEEP_MS, Replica, type ReplicaParts } from './replica.ts'
import type { Action, Scenario } from './scenario.ts'
import { DATABASES, type Trace } from './trace.ts'

const POLL_MS = 4
/** An idle replica's clock moves by this much at a time. */
const TICK_MS = 510
/** After this many polls without a message, a replica probably waits for the lock of another one, and the scenario goes on. */
const BLOCKED_POLLS = 100
/** Longer than claims are kept. */
const CLAIMS_KEPT_MS = 30 * KEEP_MS
const RESOLVES_MAX = 20

/** Runs scenarios one after the other in the same tables. Timing affects which trace a scenario has, but every trace must be accepted. */
export class Runner {
  readonly #deployments: Record<Scenario['decideIn'], Deployment>
  /** The wall clock of all replicas. It never goes back, so each transaction begins above the watermark. */
  #wallMs = Date.now()
  #bookings = 0
  #replicas = new Map<string, Replica>()

  constructor(deployments: Record<Scenario['decideIn'], Deployment>) {
    this.#deployments = deployments
  }

  async run({ decideIn, actions }: Scenario, product = production): Promise<Trace> {
    const [deployment, recording, id] = [this.#deployments[decideIn], new Recording(), ++this.#bookings]
    const parts = { product, deployment, recording, wallMs: () => this.#wallMs }
    try {
      for (const action of actions) await this.#act(await this.#replica(action.by, parts), action, id)
      for (const link of this.#links) link.release()
      await this.#settle([...this.#replicas.values()])
      await this.#stopAll()
      await this.#recover(await this.#replica('last', parts), deployment)
    } finally {
      await this.#stopAll()
    }
    const hasNoWork = actions.some((action) => action.do === 'transaction' && action.work === 'elsewhere')
    for (const database of DATABASES.slice(hasNoWork ? 1 : 0)) {
      const reply = new Recorder(recording, 'test').begin('inspect', database)
      const rows = await deployment[database].query(`SELECT 1 FROM bookings WHERE id = ${id}`)
      reply(rows.length > 0 ? 'present' : 'absent')
    }
    return recording.events
  }

  get #links(): readonly Link[] {
    return [...this.#replicas.values()].flatMap(linksOf)
  }

  async #replica(name: string, parts: ReplicaParts): Promise<Replica> {
    if (!this.#replicas.has(name)) this.#replicas.set(name, await Replica.start(name, parts))
    return this.#replicas.get(name)!
  }

  async #act(replica: Replica, action: Action, id: number): Promise<void> {
    if (replica.isDead && action.do !== 'release') return
    replica.expect(action.faults ?? [])
    replica.track(this.#perform(replica, action, id))
    if (action.races !== true) await this.#settle([replica])
  }

  #finish(replica: Replica, work: Promise<void>): Promise<void> {
    replica.track(work)
    return this.#settle([replica])
  }

  async #perform(replica: Replica, action: Action, id: number): Promise<void> {
    switch (action.do) {
      case 'transaction':
        return replica.transaction(action.work, id)
      case 'outcome':
        return replica.outcome({ presumeAbort: action.presumeAbort })
      case 'resolve':
        return replica.resolve()
      case 'pass watermark':
      case 'clean up':
        if (action.do === 'pass watermark') await replica.otherTransaction(++this.#bookings)
        this.#wallMs += KEEP_MS + 1
        return replica.resolve()
      case 'wait':
        return replica.clock.advance(TICK_MS)
      case 'release':
        return void linksOf(replica).map((link) => link.release())
      case 'disconnect':
        return replica.links.flights.cut()
      case 'crash':
        return replica.crash()
    }
  }

  /** Waits until these replicas can do no more. Their time passes while they wait for nothing but a timer. */
  async #settle(replicas: readonly Replica[]): Promise<void> {
    const links = replicas.flatMap(linksOf)
    const trafficNow = (): number => links.reduce((sum, { traffic }) => sum + traffic, 0)
    for (let quiet = 0; ;) {
      const traffic = trafficNow()
      await sleep(POLL_MS)
      quiet = trafficNow() === traffic ? quiet + 1 : 0
      if (quiet < 2) continue
      const waiting = replicas.filter((each) => has(each, 'waiting'))
      const sleeping = replicas.filter((each) => each.isRunning && !has(each, 'waiting') && !has(each, 'delayed'))
      if (waiting.length + sleeping.length === 0) return
      if (quiet >= BLOCKED_POLLS && sleeping.length === 0 && this.#mayBlock(replicas)) return
      for (const { clock } of sleeping) await clock.advance(TICK_MS)
    }
  }

  /** Whether a delayed message or another replica may hold a lock that these replicas need. */
  #mayBlock(replicas: readonly Replica[]): boolean {
    const others = [...this.#replicas.values()].filter((each) => !replicas.includes(each))
    return others.some((each) => each.isRunning) || this.#links.some((link) => link.isDelaying)
  }

  /** A new replica ends the branches, and then deletes the row and the claim. It asks for the outcome before and afterwards. */
  async #recover(replica: Replica, { hotels, cars }: Deployment): Promise<void> {
    const resolve = () => this.#finish(replica, replica.resolve())
    const ask = () => this.#finish(replica, replica.outcome({}))
    const prepared = async () => [
      ...(await hotels.query('SELECT gid FROM pg_prepared_xacts')),
      ...(await cars.query('XA RECOVER')),
    ]
    for (let count = 0; (await prepared()).length > 0; count++) {
      if (count === RESOLVES_MAX)
        throw new Error(`recovery leaves branches prepared: ${JSON.stringify(await prepared())}`)
      await resolve()
    }
    await ask()
    this.#wallMs += CLAIMS_KEPT_MS
    await resolve()
    await ask()
  }

  async #stopAll(): Promise<void> {
    const [replicas, links] = [[...this.#replicas.values()], this.#links]
    this.#replicas = new Map()
    for (const replica of replicas) replica.crash()
    await Promise.all(links.map((link) => link.drain()))
    for (const replica of replicas) await replica.close()
  }
}

function linksOf({ links }: Replica): readonly Link[] {
  return Object.values(links)
}

function has(replica: Replica, state: 'waiting' | 'delayed'): boolean {
  return linksOf(replica).some((link) => link.has(state))
}
