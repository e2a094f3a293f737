import { Prng } from '../../../src/base/index.ts'
import type { Saga } from '../../../src/workflows/saga/index.ts'

const COMBINATORS = ['race', 'race', 'race', 'any', 'all', 'allSettled'] as const
const REQUESTS = ['step', 'call', 'tcc', 'event', 'event', 'event', 'sleep', 'sleep'] as const
const TOLD_MS = [-1, -1, -1, 50, 700, 2_500]
/** Equal durations make ties, and the longer ones outlast the idle time after which a saga is suspended. */
const DURATIONS_MS = [0, 0, 20, 300, 1_200]
/** By depth. */
const LEAF_CHANCES = [0, 0.7, 0.85, 1]
const MICROTASKS = [0, 0, 0, 1, 2, 3, 5, 8, 13, 40]

/** A part of a saga's function. */
export interface Part {
  readonly id: string
  readonly kind: (typeof COMBINATORS)[number] | 'sequence' | (typeof REQUESTS)[number] | 'value'
  /** The microtasks that pass before it begins, and after it has a result. */
  readonly before: number
  readonly after: number
  readonly parts: readonly Part[]
  /** The duration of its work or its sleep, or the time limit of its event. */
  readonly ms: number
  readonly event: string
  /** Its work is refused, or its event has a time limit. */
  readonly mayFail: boolean
}

export interface RaceProgram {
  readonly parts: readonly Part[]
  /** When each event is sent. A negative time is before the saga begins. */
  readonly toldMs: ReadonlyMap<string, number>
  readonly cancelMs: number | undefined
  readonly compensates: boolean
  /** Whether the outcome of the last part reaches a call, or only compensations and confirmations. */
  readonly endsWithCall: boolean
}

/** A saga whose function nests the combinators of `Promise` around steps, calls, reservations, events and sleeps. */
export function generateProgram(seed: number): RaceProgram {
  const prng = new Prng(seed)
  const toldMs = new Map<string, number>()
  let count = 0
  const part = (depth: number): Part => {
    const isLeaf = prng.chance(LEAF_CHANCES[depth]!)
    const leaf = prng.chance(0.1) ? 'value' : prng.pick(REQUESTS)
    const kind = isLeaf ? leaf : prng.chance(0.15) ? 'sequence' : prng.pick(COMBINATORS)
    const id = `${kind}${++count}`
    const event = prng.chance(0.3) ? 'shared' : id
    if (kind === 'event') toldMs.set(event, prng.pick(TOLD_MS))
    return {
      ...{ id, kind, event, ms: prng.pick(DURATIONS_MS), mayFail: prng.chance(0.25) },
      ...{ before: prng.pick(MICROTASKS), after: prng.pick(MICROTASKS) },
      parts: isLeaf ? [] : Array.from({ length: prng.between(2, 3) }, () => part(depth + 1)),
    }
  }
  return {
    parts: Array.from({ length: prng.between(1, 2) }, () => part(0)),
    toldMs,
    cancelMs: prng.chance(0.15) ? prng.between(100, 2_000) : undefined,
    compensates: prng.chance(0.3),
    endsWithCall: prng.chance(0.6),
  }
}

/** What a program needs from its surroundings, for one run of its function. */
export interface Surroundings {
  readonly refusal: (message: string) => Error
  readonly wait: (ms: number) => Promise<void>
  /** Called with the error of each request that fails. */
  readonly onError: (error: Error) => void
  /** Called with the outcome of each combinator. */
  readonly onOutcome: (id: string, outcome: string) => void
  /** Called where the function declares an effect. @returns a function to call when the effect begins */
  readonly effect: () => () => void
}

export async function runProgram(program: RaceProgram, saga: Saga, around: Surroundings): Promise<void> {
  const { parts, compensates, endsWithCall } = program
  let atEnd = (): void => {}
  const followUp = (): void => atEnd()

  const work = ({ id, ms, mayFail }: Part): (() => Promise<string>) => {
    const begin = around.effect()
    return async () => {
      begin()
      await around.wait(ms)
      if (mayFail) throw around.refusal(id)
      return id
    }
  }

  const begin = (part: Part): Promise<unknown> => {
    const { id, kind, ms } = part
    switch (kind) {
      case 'step':
      case 'call':
        return saga[kind](id, work(part), { compensate: followUp })
      case 'tcc':
        return saga.tcc(id, { try: work(part), confirm: followUp, cancel: followUp })
      case 'event':
        return saga.event(part.event, part.mayFail ? { timeoutMs: ms } : {})
      case 'sleep':
        return saga.sleep(ms, id)
      case 'value':
        return Promise.resolve()
      case 'sequence':
        return part.parts.reduce<Promise<unknown>>((first, next) => first.then(() => run(next)), Promise.resolve())
      default:
        return (Promise[kind] as typeof Promise.race).call(Promise, part.parts.map(run))
    }
  }

  /** Resolves or rejects with a string that names the winners. */
  const run = async (part: Part): Promise<string> => {
    for (let left = part.before; left > 0; left--) await undefined
    const [result] = await Promise.allSettled([begin(part)])
    const isLeaf = part.parts.length === 0
    const value = result.status === 'fulfilled' ? result.value : (result.reason?.errors ?? result.reason)
    const outcome = `${part.id}${result.status === 'fulfilled' ? '' : '!'}${isLeaf ? '' : `(${describe(value)})`}`
    if (!isLeaf) around.onOutcome(part.id, outcome)
    else if (result.status === 'rejected') around.onError(result.reason)
    await nested(part.after)
    if (result.status === 'rejected') throw outcome
    return outcome
  }

  for (const [at, part] of parts.entries()) {
    const outcome = await run(part).catch(String)
    if (at === parts.length - 1 && !endsWithCall) break
    const name = `after ${outcome}`.slice(0, 90)
    await saga.call(name, work({ ...part, ms: 700, mayFail: false }))
  }
  if (!endsWithCall) atEnd = around.effect()
  if (compensates) throw around.refusal('the end')
}

function describe(value: unknown): string {
  if (Array.isArray(value)) return value.map(describe).join()
  const { value: fulfilled, reason } = Object(value)
  return String(fulfilled ?? reason ?? value)
}

/** A chain of async functions and of `then`. */
async function nested(depth: number): Promise<void> {
  if (depth === 0) return
  return depth % 3 === 0 ? Promise.resolve().then(() => nested(depth - 3)) : await nested(depth - 1)
}
