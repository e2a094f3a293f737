import type { RealVictim } from '../../lab/sim/crash-points/processes.ts'
import { requiredOf } from '../../lab/sim/crash-points/ways.ts'
import type { FailpointName, Txid } from '../../src/base/index.ts'
import type { ServerProcess } from '../../src/demo/local-fleet/index.ts'
import { pause, until } from '../support/waiting.support.ts'
import { ExpectedOutcomes } from './expected-outcomes.ts'
import { endSessions } from './hands.ts'
import { type Occasion, occasionOf } from './occasions.ts'
import type { Taken } from './orders.ts'
import type { Row } from './rows.ts'
import type { CrashPointProcesses } from './stage.ts'

/** What is wrong with a row whose point no process reaches; the stage is whole and at rest. */
export const UNREACHED = 'no process came to this point'

/** The process that is to die has died by then, or the row is not reached. */
const REACHED_MS = 60_000
/** How soon after the last crash all must be at rest. */
const REST_MS = 120_000
const LOOK_MS = 5
/** Load goes on for so long after the crash. */
const AFTERMATH_MS = 100

/**
 * Where the second of two crashes happens, on the way up. A process that has nothing to recover is left out: its
 * successor dies at the same point.
 */
const ON_THE_WAY_UP: Readonly<Partial<Record<RealVictim, FailpointName>>> = {
  coordinator: 'raft.start.log-read',
  store: 'kv.start.log-read',
  service: 'service.start.journal-read',
  httpService: 'service.start.journal-read',
  sqlService: 'service.start.journal-read',
}

/** One row: a process dies at the point, everything comes to rest, and the outcomes are compared. */
export class RowRun {
  readonly #stage: CrashPointProcesses
  readonly #row: Row
  readonly #occasion: Occasion
  readonly #book = new ExpectedOutcomes()
  #isReached = false
  /** Why the last cue failed, if it did. */
  #hitch = ''

  constructor(stage: CrashPointProcesses, row: Row) {
    this.#stage = stage
    this.#row = row
    this.#occasion = occasionOf(row.point, row.victim)
  }

  /** @returns what is wrong; nothing when the row passes */
  async run(): Promise<readonly string[]> {
    const stage = this.#stage
    const { victim } = this.#row
    stage.onNews = (news) => this.#book.hear(news)
    try {
      stage.applications.work(this.#occasion.deeds)
      const taken = await this.#reach()
      if (taken === undefined) {
        stage.orders.withdraw(victim)
        await stage.whole()
        await this.#settled()
        return this.#hitch === '' ? [UNREACHED] : [UNREACHED, this.#hitch]
      }
      const before = requiredOf(this.#row) === 'decided' ? this.#decision(taken) : undefined
      await this.#carryOut(taken)
      return await this.#rest(taken, await before)
    } finally {
      stage.orders.withdraw(victim)
      stage.onNews = () => {}
    }
  }

  /** Waits until a process has come to the point; undefined: none did. */
  async #reach(): Promise<Taken | undefined> {
    const stage = this.#stage
    const { point, victim, way } = this.#row
    const { precededBy, excused, cue, patienceMs = REACHED_MS } = this.#occasion
    const preceding = precededBy === undefined ? undefined : await this.#precede(...precededBy)
    if (excused && preceding?.txid !== undefined) this.#book.excused.add(preceding.txid)
    stage.orders.give(victim, point, way === 'connection' || way === 'server')
    const untilMs = performance.now() + patienceMs
    const lull = async (ms: number): Promise<void> => {
      for (const endMs = performance.now() + ms; !this.#isReached && performance.now() < endMs;) await pause(LOOK_MS)
    }
    const cueing = (async () => {
      while (cue !== undefined && !this.#isReached && performance.now() < untilMs) {
        // What a cue asks may be refused while leaders change; the next turn comes soon.
        await cue(stage, { victim, precedingTxid: preceding?.txid, lull }).catch((error: Error) => {
          this.#hitch = error.message
          return pause(50)
        })
      }
    })()
    let taken: Taken | undefined
    while (taken === undefined && performance.now() < untilMs) {
      await pause(LOOK_MS)
      taken = stage.orders.taken(victim)
    }
    this.#isReached = true
    await cueing
    return taken
  }

  async #precede(victim: RealVictim, point: FailpointName): Promise<Taken> {
    const { orders, applications } = this.#stage
    orders.give(victim, point)
    const taken = await until(`a process dies at ${point}`, () => orders.taken(victim))
    orders.withdraw(victim)
    if (victim === 'application') await applications.gone()
    else {
      const dead = this.#stage.named(victim, taken.pid)
      await dead?.ended()
      dead?.start()
    }
    return taken
  }

  async #carryOut(taken: Taken): Promise<void> {
    const { point, way, victim } = this.#row
    const { orders, banks } = this.#stage
    const place = taken.place as keyof typeof banks.urls
    switch (way) {
      case 'restart':
        await this.#start(await this.#dead(taken))
        break
      case 'takeover': {
        const dead = await this.#dead(taken)
        await this.#settled(dead)
        await this.#start(dead)
        break
      }
      case 'again': {
        const dead = await this.#dead(taken)
        orders.give(victim, ON_THE_WAY_UP[victim] ?? point)
        await this.#start(dead)
        const again = await until(`${victim} dies again on its way up`, () => orders.taken(victim))
        await this.#start(await this.#dead(again))
        break
      }
      case 'connection':
        await endSessions(banks.urls[place]!)
        orders.release(victim)
        break
      case 'server':
        await banks.servers.get(place)!.kill()
        orders.release(victim)
        await banks.servers.get(place)!.restart()
        break
      case 'power':
        throw new Error('a kill takes no written bytes away')
    }
  }

  /** Waits until it is gone. Undefined: the application. */
  async #dead({ pid }: Taken): Promise<ServerProcess | undefined> {
    const { victim } = this.#row
    const { applications } = this.#stage
    const dead = this.#stage.named(victim, pid)
    await (dead?.ended() ?? applications.gone())
    this.#stage.orders.withdraw(victim)
    return dead
  }

  async #start(dead: ServerProcess | undefined): Promise<void> {
    if (dead !== undefined) return dead.start()
    await this.#stage.applications.start()
    this.#stage.applications.work(this.#occasion.deeds)
  }

  /** Everything is over that was begun. @param away still dead */
  async #settled(away?: ServerProcess): Promise<void> {
    await this.#stage.applications.rest()
    let reasons: readonly string[] = []
    const look = async (): Promise<boolean> => {
      reasons = await this.#stage.unsettled(away)
      return reasons.length === 0
    }
    await until('all is at rest', look, REST_MS).catch((error: Error) => {
      throw new Error(`${error.message}: ${reasons.join('; ')}`)
    })
  }

  async #rest(taken: Taken, before: 'committed' | 'aborted' | undefined): Promise<readonly string[]> {
    const stage = this.#stage
    await pause(AFTERMATH_MS)
    await stage.applications.rest()
    await stage.whole()
    await this.#settled()
    const faults = [...this.#book.audit(this.#row, taken, before, await stage.booked())]
    const surplus = await stage.surplus()
    if (surplus !== 0) faults.push(`the bank has ${surplus} too much`)
    const findings = await stage.ask({ method: 'list', state: 'heuristic', limit: 1_000 })
    for (const { txid } of findings) {
      if (this.#book.txids.includes(txid) && !this.#book.excused.has(txid)) faults.push(`${txid} is heuristic`)
    }
    return faults
  }

  /** What the coordinators know of a transaction, once one of them leads. */
  async #decision({ txid }: Taken): Promise<'committed' | 'aborted' | undefined> {
    if (txid === undefined) return undefined
    const question = { method: 'outcome', txid: txid as Txid, cluster: undefined, settle: false } as const
    const ask = () => this.#stage.ask(question).catch(() => undefined)
    const known = await until('the coordinators tell an outcome', ask).catch(() => undefined)
    return known?.kind === 'committed' || known?.kind === 'aborted' ? known.kind : undefined
  }
}
