import { assert } from '../assert.ts'
import type { FailpointName } from './table.ts'

/** What the code knows about the step at a point. */
export interface FailpointHit {
  readonly name: FailpointName
  /** The number of hits of this name since the handler was armed, from 1. */
  readonly nth: number
  /** The transaction, if the step belongs to one. */
  readonly txid: string | undefined
  /** The name of the database in which the step happens, if it is not in this process. */
  readonly place: string | undefined
}

/**
 * Called synchronously at every point that is reached. A real process exits here. In the simulator the handler
 * disconnects the process from the simulated world, so what the code still does until its next await has no effect.
 */
export type FailpointHandler = (hit: FailpointHit) => void

interface Armed {
  readonly handler: FailpointHandler
  readonly counts: Map<FailpointName, number>
}

/** The only state. Undefined outside of tests, so a point costs one comparison. */
let armed: Armed | undefined

/**
 * Marks a point in the code. Nothing happens unless a handler is armed.
 * @param txid the transaction, if the step belongs to one
 * @param place the database, if the step is a statement to one
 */
export function hit(name: FailpointName, txid?: string, place?: string): void {
  if (armed !== undefined) reach(armed, name, txid, place)
}

/** Whether a handler is armed. Check this before computing a point's name. */
export function isArmed(): boolean {
  return armed !== undefined
}

/**
 * Calls `handler` at each point that this thread reaches from now on. There is one handler at a time.
 * `counts` says how often each point was reached; `disarm` removes the handler.
 */
export function armFailpoints(handler: FailpointHandler): {
  readonly counts: ReadonlyMap<FailpointName, number>
  readonly disarm: () => void
} {
  assert(armed === undefined, 'there is one handler of failpoints at a time')
  const mine: Armed = { handler, counts: new Map() }
  armed = mine
  return {
    counts: mine.counts,
    disarm: () => {
      if (armed === mine) armed = undefined
    },
  }
}

/** Removes the handler, for a test that armed this process through its environment. */
export function disarmFailpoints(): void {
  armed = undefined
}

function reach({ handler, counts }: Armed, name: FailpointName, txid?: string, place?: string): void {
  const nth = (counts.get(name) ?? 0) + 1
  counts.set(name, nth)
  handler({ name, nth, txid, place })
}
