import type { Prng } from '../../../src/base/index.ts'
import type { NetworkConditions } from './conditions.ts'

/** The part of the world that a route uses. */
export interface RouteWorld {
  readonly nowMs: number
  after(delayMs: number, task: () => void): unknown
}

/** The longest delay of a retransmission after a route is open again, because TCP backs off while it is blocked. */
const RETRANSMIT_MS_MAX = 200
/** The minimal time between two parcels of a flow, so that their order is certain. */
const GAP_MS = 0.001

/** One direction between two hosts. */
export class Route {
  readonly from: string
  readonly to: string
  /** The number of faults that block the route now. Nothing arrives, and neither side gets an error. */
  blocks = 0
  /** The receiving host has no power. For the sender this is the same as a block. */
  isDark = false
  readonly #world: RouteWorld
  readonly #prng: Prng
  readonly #conditions: () => NetworkConditions
  readonly #parked = new Set<Flow>()

  constructor(world: RouteWorld, prng: Prng, conditions: () => NetworkConditions, from: string, to: string) {
    this.#world = world
    this.#prng = prng
    this.#conditions = conditions
    this.from = from
    this.to = to
  }

  get isCut(): boolean {
    return this.blocks > 0 || this.isDark
  }

  get nowMs(): number {
    return this.#world.nowMs
  }

  latencyMs(): number {
    const { latencyMs, jitterMs, spike, spikeMs } = this.#conditions()
    const prng = this.#prng
    let delayMs = latencyMs + (jitterMs * prng.uint32()) / 2 ** 32
    if (spike > 0 && prng.chance(spike)) delayMs += prng.below(spikeMs)
    return delayMs
  }

  /** Sends a single parcel outside of any order. It is lost when the route is blocked. */
  sendLoose(extraMs: number, arrive: () => void): void {
    if (this.isCut) return
    this.#world.after(this.latencyMs() + extraMs, () => {
      if (!this.isCut) arrive()
    })
  }

  schedule(delayMs: number, task: () => void): void {
    this.#world.after(delayMs, task)
  }

  park(flow: Flow): void {
    this.#parked.add(flow)
  }

  /** Call this when the route may be open again. */
  refresh(): void {
    if (this.isCut) return
    const parked = [...this.#parked]
    this.#parked.clear()
    for (const flow of parked) flow.resend(this.#prng.below(RETRANSMIT_MS_MAX))
  }
}

/** One direction of one connection. Its parcels arrive in order and once, as long as it exists. */
export class Flow {
  readonly route: Route
  #lastArrivalMs = 0
  #parked: (() => void)[] = []
  #swallowed = false

  constructor(route: Route) {
    this.route = route
  }

  send(arrive: () => void, extraMs = 0): void {
    if (this.#swallowed) return
    const { route } = this
    const nowMs = route.nowMs
    const atMs = Math.max(nowMs + route.latencyMs() + extraMs, this.#lastArrivalMs + GAP_MS)
    this.#lastArrivalMs = atMs
    route.schedule(atMs - nowMs, () => this.#arrive(arrive))
  }

  /**
   * Loses everything in flight and everything sent later, without an error at either side, because a middlebox forgot
   * the connection.
   */
  swallow(): void {
    this.#swallowed = true
    this.#parked = []
  }

  /** Sends the unacknowledged parcels again, as TCP does. */
  resend(extraMs: number): void {
    const parked = this.#parked
    this.#parked = []
    for (const arrive of parked) this.send(arrive, extraMs)
  }

  #arrive(arrive: () => void): void {
    if (this.#swallowed) return
    if (this.route.isCut || this.#parked.length > 0) {
      this.#parked.push(arrive)
      this.route.park(this)
      // The route is open, but older parcels still wait for their retransmission and must go first.
      if (!this.route.isCut) this.route.refresh()
      return
    }
    arrive()
  }
}
