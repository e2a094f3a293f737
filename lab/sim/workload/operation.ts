import type { Prng } from '../../../src/base/index.ts'
import type { Leg, Place } from './place.ts'

/**
 * How a callback misbehaves:
 *
 * - `fail`: it throws;
 * - `abort`: it calls `tx.abort()`;
 * - `dawdle`: it takes long;
 * - `swallow`: it ignores the error of a statement;
 * - `unheard`: a statement fails, but no code sees the error;
 * - `unawaited`: it returns while a statement is running.
 */
export type Misbehaviour = 'none' | 'fail' | 'abort' | 'swallow' | 'unheard' | 'unawaited' | 'dawdle'

/** Something that an application wants to do exactly once: move money between accounts in several places. */
export interface BankOperation {
  readonly id: string
  readonly legs: readonly Leg[]
  /** Whether the legs run concurrently. */
  readonly parallel: boolean
  /** The operation locks and reads every account, so that it sees a consistent total. */
  readonly isAudit?: true
}

/** The limit of places in one operation. */
const LEGS_MAX = 4
/** The chance that an operation has one place. */
const LONE = 0.08

/**
 * Draws an operation: usually over two or three places, sometimes over one, and sometimes with places that are only
 * read.
 */
export function drawOperation(random: Prng, id: string, places: readonly Place[], lone = LONE): BankOperation {
  const amount = random.between(1, 20)
  const legs = pickSome(random, places, lone).map((place, index): Leg => {
    const account = random.below(place.accounts)
    if (index === 0) return { place, account, amount: -amount }
    return { place, account, amount: index === 1 ? amount : 0 }
  })
  const [first] = legs
  if (first !== undefined && (legs.length === 1 || random.chance(0.2))) {
    // Two accounts in one database, which can cause deadlocks within it.
    const account = random.below(first.place.accounts)
    if (legs.length === 1) legs.push({ ...first, account, amount })
    else if (account !== first.account) legs.push({ ...first, account, amount: -1 }, { ...first, amount: 1 })
  }
  // A read-only transaction, which needs no decision.
  if (random.chance(0.05)) return { id, legs: legs.map((leg) => ({ ...leg, amount: 0 })), parallel: false }
  // Most operations use the places in the same order. The others can cause deadlocks between places.
  const isOrderly = random.chance(0.85)
  if (isOrderly) legs.sort((a, b) => places.indexOf(a.place) - places.indexOf(b.place))
  return { id, legs: isOrderly ? legs : shuffle(random, legs), parallel: random.chance(0.2) }
}

/** All accounts of all places, in a fixed order. */
export function auditOf(id: string, places: readonly Place[]): BankOperation {
  const legs = places.flatMap((place) =>
    Array.from({ length: place.accounts }, (_, account): Leg => ({ place, account, amount: 0, isLocked: true })),
  )
  return { id, legs, parallel: false, isAudit: true }
}

export function drawMisbehaviour(random: Prng): Misbehaviour {
  if (random.chance(0.8)) return 'none'
  return random.pick(['fail', 'abort', 'swallow', 'unheard', 'unawaited', 'dawdle', 'dawdle'])
}

function pickSome(random: Prng, places: readonly Place[], lone: number): Place[] {
  const all = shuffle(random, [...places])
  const count = random.chance(lone) ? 1 : random.between(2, Math.min(all.length, LEGS_MAX))
  return all.slice(0, count)
}

function shuffle<T>(random: Prng, items: T[]): T[] {
  for (let i = items.length - 1; i > 0; i--) {
    const j = random.below(i + 1)
    const kept = items[i]!
    items[i] = items[j]!
    items[j] = kept
  }
  return items
}
