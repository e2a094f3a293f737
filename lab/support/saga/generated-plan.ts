import type { Prng } from '../../../src/base/index.ts'
import type { CrashedSaga } from '../../../src/workflows/saga/index.ts'

/**
 * - `step`: in a transaction. Without `undo` it has no compensation.
 * - `call`: outside transactions, to a service that deduplicates by the key.
 * - `reservation`: tried, then confirmed or cancelled.
 * - `declined`: refused at the first attempt, after which the function runs a fallback.
 * - `event`: waits for an event.
 * - `pause`: sleeps.
 */
export interface Part {
  readonly kind: 'step' | 'call' | 'reservation' | 'declined' | 'event' | 'pause'
  readonly name: string
  readonly undo: boolean
  /** Whether each of its actions fails at the first attempt. */
  readonly stumbles: boolean
  /** The databases in which it works. The first one has the saga's tables. */
  readonly places: readonly number[]
}

/** A small saga. Parts in the same list run in parallel. */
export interface Plan {
  readonly parts: readonly (readonly Part[])[]
  /** Whether the function throws a refusal at its end. */
  readonly refuses: boolean
}

const KINDS: readonly Part['kind'][] = ['step', 'step', 'step', 'call', 'call', 'reservation', 'declined', 'event']
const PLACES: readonly Part['places'][] = [[0], [0], [0], [1], [0, 1]]

/** Generates a random saga of one to three parts. */
export function drawPlan(prng: Prng): Plan {
  const draw = (kind: Part['kind'], name: string, undo: boolean): Part => {
    return { kind, name, undo, stumbles: prng.chance(0.1), places: kind === 'call' ? [0] : prng.pick(PLACES) }
  }
  const parts = Array.from({ length: prng.between(1, 3) }, (_, index): readonly Part[] => {
    // In a loop steps have the same name.
    if (prng.chance(0.2)) return [{ ...draw('step', 'again', true), places: [0], stumbles: false }]
    const kind = prng.chance(0.05) ? 'pause' : prng.pick(KINDS)
    const part = draw(kind, `${kind}${index}`, prng.chance(0.8))
    return prng.chance(0.15) ? [part, draw('step', `beside${index}`, true)] : [part]
  })
  return { parts, refuses: prng.chance(0.5) }
}

/** The data to send for the events of a plan. */
export function eventsOf({ parts }: Plan): Readonly<Record<string, number>> {
  const events = parts.flat().filter(({ kind }) => kind === 'event')
  return Object.fromEntries(events.map(({ name }, index) => [name, index]))
}

/** Something that a part did in a database. */
export interface Effect {
  readonly step: string
  readonly what: 'do' | 'undo' | 'confirm'
  readonly place: number
}

/**
 * The invariants that an ended saga violates.
 *
 * @param effects in their order
 * @param paid the steps whose calls have taken money
 */
export function problemsOf(
  { parts }: Plan,
  end: CrashedSaga['end'],
  effects: readonly Effect[],
  paid: ReadonlySet<string>,
): readonly string[] {
  const all = parts.flat()
  const problems = all.flatMap((part) =>
    part.places.flatMap((place) => {
      const found = effects.filter(({ step }) => step === part.name || step === `${part.name} instead`)
      const whats = found.filter((effect) => effect.place === place).map(({ what }) => what)
      const times = all.filter(({ name }) => name === part.name).length
      const isPaid = paid.has(part.name)
      if (isRight(part, end, whats, isPaid, times)) return []
      return [`${part.name} in database ${place}: ${whats.join(' ') || 'nothing'}${isPaid ? ', paid' : ''}`]
    }),
  )
  return [...problems, ...(parts.every(({ length }) => length === 1) ? outOfOrder(effects) : [])]
}

function isRight(
  { kind, undo }: Part,
  end: CrashedSaga['end'],
  whats: readonly Effect['what'][],
  isPaid: boolean,
  times: number,
): boolean {
  const words = whats.join(' ')
  switch (kind) {
    case 'event':
    case 'pause':
      return true
    case 'call':
      return end === 'done' ? isPaid : !isPaid || !undo
    case 'reservation':
      return end === 'done' ? words === 'do confirm' : /^(do undo)?$/.test(words)
    case 'step':
    case 'declined': {
      const done = whats.filter((what) => what === 'do').length
      const undone = whats.filter((what) => what === 'undo').length
      if (end === 'done') return done === times && undone === 0
      return undo ? done === undone : done <= times && undone === 0
    }
  }
}

/** Compensations run backwards. */
function outOfOrder(effects: readonly Effect[]): readonly string[] {
  const key = ({ step, place }: Effect): string => `${step} in ${place}`
  const undone = effects.filter(({ what }) => what === 'undo').map(({ step }) => step)
  const done = effects.filter((effect) => effect.what === 'do' && undone.includes(effect.step)).map(({ step }) => step)
  // A step that worked in two databases is there twice.
  const once = (steps: readonly string[]): string => steps.filter((step, at) => step !== steps[at - 1]).join()
  return once(undone) === once(done.reverse()) ? [] : [`undone in the order ${effects.map(key).join(', ')}`]
}
