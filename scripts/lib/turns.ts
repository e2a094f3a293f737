// The slowest installation and platform tests take turns in CI, so that four successive commits run all of them.

/** The tags of these tests. */
export const TURNS = ['turn-0', 'turn-1', 'turn-2', 'turn-3']

/** The tags that this run leaves to other commits. Without `CONCORDAT_TURN`, which `.ci/run` sets, there are none. */
export function otherTurns(turn = process.env.CONCORDAT_TURN) {
  if (!turn) return []
  if (!TURNS.includes(`turn-${turn}`)) throw new Error(`CONCORDAT_TURN must be 0, 1, 2 or 3, but it is "${turn}"`)
  return TURNS.filter((tag) => tag !== `turn-${turn}`)
}
