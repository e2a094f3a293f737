/**
 * What the nodes compute together: each node applies the same commands in the same order to its own copy of the state.
 *
 * So `apply` must compute the same on every node: no clock, no random numbers, no I/O. Put the time, or a random id,
 * into the command. Commands are JSON values or a `Uint8Array`. A state is a `Uint8Array`, or is made of plain objects,
 * arrays, `Map`, `Set`, `Date` and primitives.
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
}
