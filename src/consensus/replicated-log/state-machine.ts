/**
 * What the nodes compute together: each node applies the same commands in the same order to its own copy of the state.
 *
 * So `apply` must compute the same on every node: no clock, no random numbers, no I/O. Put the time, or a random id,
 * into the command. Commands are JSON values or a `Uint8Array`. A state is a `Uint8Array`, or is made of plain objects,
 * arrays, `Map`, `Set`, `Date` and primitives.
 *
 * Every node applies a decoded copy of a command, which lacks `undefined` properties and has 0 for -0. Other values that
 * JSON would change are refused, such as a `Map`, a `Date` or `NaN`, and so are more than 2,000 levels of nesting.
 *
 * A state is restored exactly, with shared references, cycles and the order of keys. It cannot contain instances of
 * other classes, functions, symbols, getters, or bytes inside an object. `open` refuses such a state. If a command
 * produces one, the nodes log an error and take no snapshots, so the log grows until it is fixed.
 *
 * The initial state must be the same on all nodes. A new directory records it, and later starts restore the newest
 * snapshot or that record. So code that adds a field to the state must also add it in `restore`.
 *
 * @example
 * let count = 0
 * const machine = {
 *   apply: (command: { add: number }) => (count += command.add),
 *   snapshot: () => count,
 *   restore: (state: number) => {
 *     count = state
 *   },
 * }
 */
export interface StateMachine<Command, Result, State> {
  /**
   * Changes the state, and returns the result for the caller of `propose`. Return a refusal, do not throw it: a node
   * whose `apply` throws stops, because it cannot know whether the other nodes continued.
   */
  apply(command: Command): Result
  /** Returns the whole state, and changes nothing. Called for snapshots, and to compare the nodes. */
  snapshot(): State
  /**
   * Replaces the whole state by one that `snapshot` returned, here or on another node. If it returns a promise, the
   * node waits for it, for up to a minute.
   */
  restore(state: State): void
  /** Set it if `restore` does more to the state of an earlier version than add fields. Otherwise the node stops. */
  readonly convertsState?: boolean
}
