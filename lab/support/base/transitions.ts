import { InvariantError } from '../../../src/base/index.ts'

export interface Transition<State, Event> {
  readonly from: State
  readonly event: Event
  readonly to: State
}

/** Every transition that a finite state machine can make without a failed assertion. States are compared as JSON. */
export function transitions<State, Event>(
  first: State,
  events: readonly Event[],
  next: (state: State, event: Event) => State,
): readonly Transition<State, Event>[] {
  const states = new Map([[JSON.stringify(first), first]])
  const found: Transition<State, Event>[] = []
  for (const from of states.values()) {
    for (const event of events) {
      try {
        const to = next(Object.freeze(from), event)
        states.set(JSON.stringify(to), to)
        found.push({ from, event, to })
      } catch (error) {
        if (!(error instanceof InvariantError)) throw error
      }
    }
  }
  return found
}

/** For each kind of state, the other kinds that can follow it, in alphabetical order. */
export function successors(all: readonly Transition<{ readonly kind: string }, unknown>[]): Record<string, string> {
  const after = (kind: string): string[] =>
    all.filter(({ from, to }) => from.kind === kind && to.kind !== kind).map(({ to }) => to.kind)
  const kinds = all.flatMap(({ from, to }) => [from.kind, to.kind])
  return Object.fromEntries(kinds.map((kind) => [kind, [...new Set(after(kind))].sort().join(' ')]))
}
