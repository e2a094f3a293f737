import type { Clock, Prng } from '../../../src/base/index.ts'
import type { Channel, Channels } from '../kernel/types.ts'
import type { DatabaseRequest } from './requests.ts'
import type { DatabaseAnswer } from './wire.ts'

/** The part of a `Process` that a simulated server or driver uses. */
export interface HostProcess {
  readonly clock: Clock
  readonly channels: Channels
  readonly random: Prng
  readonly alive: boolean
}

/** Called when a rare branch was reached. */
export type MarkCallback = (name: string) => void

/** Observes prepared branches as they change. */
export interface DatabaseObserver {
  prepared(gid: string): void
  ended(gid: string, how: 'committed' | 'aborted'): void
  /** The branch wrote nothing and disappeared, with its session or in a crash. */
  emptied(gid: string): void
}

export const nobodyObserves: DatabaseObserver = { prepared() {}, ended() {}, emptied() {} }

/** The shortest and the longest delay in ms, both included. */
export type DelayRange = readonly [low: number, high: number]

/**
 * The faults of a server itself, without those of its process and network. A schedule may change them at any time.
 * Chances are per request.
 */
export interface ServerFaults {
  /** The request takes longer. */
  slowChance: number
  slowMs: DelayRange
  /** The connection breaks before the request is carried out. */
  loseRequestChance: number
  /** The connection breaks after the request was carried out, before the answer. */
  loseAnswerChance: number
  /** An administrator terminates the session before the request is carried out. */
  terminateChance: number
  /** The server refuses a new connection, because it has too many. */
  refuseChance: number
  /** How long COMMIT or ROLLBACK of a prepared branch takes. Other sessions find the branch busy meanwhile. */
  settleMs: DelayRange
  /** Lets a scene delay, replace or observe each request. Without an answer, the connection breaks. */
  intercept?: (
    request: DatabaseRequest,
    session: Channel,
    carryOut: () => Promise<DatabaseAnswer>,
  ) => Promise<DatabaseAnswer | undefined>
}

/** A server without faults of its own. */
export function noFaults(): ServerFaults {
  return {
    slowChance: 0,
    slowMs: [0, 0],
    loseRequestChance: 0,
    loseAnswerChance: 0,
    terminateChance: 0,
    refuseChance: 0,
    settleMs: [0, 0],
  }
}
