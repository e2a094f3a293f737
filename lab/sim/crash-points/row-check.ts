import type { FailpointHit, FailpointName } from '../../../src/base/index.ts'
import type { SimFleet } from '../fleet/fleet.ts'
import type { Process } from '../kernel/process.ts'
import type { SimWorld } from '../kernel/world.ts'
import type { Oracle } from '../oracle/index.ts'
import { requiredOf, type Way } from './ways.ts'

export interface RowCheckParts {
  readonly point: FailpointName
  readonly way: Way
  readonly world: SimWorld
  readonly fleet: SimFleet
  readonly oracle: Oracle
}

type Decided = 'committed' | 'aborted'

/** Checks the required outcome of one crash point, for the transaction that was at the point. */
export class RowCheck {
  readonly #parts: RowCheckParts
  #hit: FailpointHit | undefined
  #victim: string | undefined
  /** The decision at the time of the crash. */
  #before: Decided | undefined

  constructor(parts: RowCheckParts) {
    this.#parts = parts
  }

  crashed(hit: FailpointHit, process: Process): void {
    this.#hit = hit
    this.#victim = process.name
    this.#before = this.#decision()
    if (requiredOf(this.#parts) === 'decided' && this.#before === undefined) {
      this.#fail(`nothing is decided about ${hit.txid}`)
    }
  }

  /** Whether another coordinator leads with nothing open, and no branch is prepared. */
  othersAreDone(): boolean {
    const { fleet, oracle } = this.#parts
    const { leader } = fleet
    if (leader === undefined || leader.name === this.#victim) return false
    const { openCount, undeliveredCount, queuedCount } = leader.server!.coordinator.status()
    if (openCount + undeliveredCount + queuedCount > 0) return false
    return [...oracle.branches.openOnes()].length === 0
  }

  /** Call this when everything has settled. */
  check(): void {
    const { fleet, oracle } = this.#parts
    const txid = this.#hit?.txid
    if (txid === undefined || oracle.branches.isExcused(txid)) return
    const kinds = new Set(fleet.coordinators().map(({ knowledge }) => knowledge(txid).kind))
    if (kinds.has('committed') && kinds.has('aborted')) return this.#fail(`${txid} is both`)
    const decided = this.#decision()
    // The oracle has already checked that all branches ended in the same way.
    const branches = oracle.branches.endOf(txid) ?? oracle.effects.endOf(txid)
    if (decided !== undefined && branches !== undefined && decided !== branches) {
      return this.#fail(`${txid} is ${decided}, and its branches are ${branches}`)
    }
    // Coordinators do not know transactions with a single branch.
    const end = decided ?? branches
    if (this.#before !== undefined && end !== this.#before)
      return this.#fail(`${txid} was ${this.#before} and is ${end}`)
    switch (requiredOf(this.#parts)) {
      case 'commit':
        return end === 'committed' ? undefined : this.#fail(`${txid} had to commit and is ${end}`)
      case 'abort':
        return end === 'committed' ? this.#fail(`${txid} had to abort and is committed`) : undefined
      case 'decided':
      case 'either':
      case 'unharmed':
        return undefined
    }
  }

  /** The decision that any coordinator knows. */
  #decision(): Decided | undefined {
    const txid = this.#hit?.txid
    if (txid === undefined) return undefined
    for (const { knowledge } of this.#parts.fleet.coordinators()) {
      const { kind } = knowledge(txid)
      if (kind === 'committed' || kind === 'aborted') return kind
    }
    return undefined
  }

  #fail(what: string): void {
    const { point, way, world } = this.#parts
    world.fail('crash point', `${point}, ${way}: ${what}`)
  }
}
