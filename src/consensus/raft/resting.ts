import type { Core } from './core.ts'
import type { Leadership } from './leadership.ts'

// The nodes of an idle fleet wake only for heartbeats. So its leader rests: after REST_AFTER heartbeats without
// activity it sends only every REST_HEARTBEATS-th one, each followed by a `rest` message. A follower then expects the
// leader's next message that much later. Any other message of the leader ends the rest.
//
// Nothing here affects safety, which never depends on time. The price is that a leader whose machine vanishes without
// closing its connections is detected later, by REST_HEARTBEATS - 1 intervals. So the shell permits it only while no
// transaction waits for anything.

/** The number of heartbeats without activity after which a leader rests. */
export const REST_AFTER = 30
/** The number of intervals between two heartbeats of a resting leader. */
export const REST_HEARTBEATS = 10

/** The ticks from one heartbeat of this leader to the next. */
export function heartbeatTicks(core: Core): number {
  return core.options.heartbeatTicks + (core.leading?.isResting ? restTicks(core) : 0)
}

/** The ticks within which a quorum must answer this leader. While it rests, they span two of its heartbeats. */
export function quorumTicks(core: Core): number {
  return core.options.electionTimeoutTicks + (core.leading?.isResting ? 2 * restTicks(core) : 0)
}

/**
 * Call this after each heartbeat. An idle leader rests from now on, and notifies its followers.
 *
 * @returns whether it rests
 */
export function restIfQuiet(core: Core, leading: Leadership): boolean {
  const { lastIndex } = core.log
  const { round: readRound } = leading.reads
  const { activity } = leading
  const isIdle = isQuiet(core, leading) && activity.lastIndex === lastIndex && activity.readRound === readRound
  leading.activity = { lastIndex, readRound, heartbeats: isIdle ? activity.heartbeats + 1 : 0 }
  leading.isResting = leading.activity.heartbeats >= REST_AFTER
  if (leading.isResting) {
    for (const to of leading.followers.keys())
      core.effects.send({ kind: 'rest', from: core.nodeId, to, term: core.currentTerm })
  }
  return leading.isResting
}

/** The leader sends AppendEntries, after which its followers expect the next one at the usual interval. */
export function endRest(core: Core, leading: Leadership): void {
  if (!leading.isResting) return
  leading.isResting = false
  // The followers had no reason to answer within the shorter time.
  core.electionElapsedTicks = 0
}

/** The leader of this term has said that its next heartbeat comes later. */
export function onRest(core: Core): void {
  core.electionElapsedTicks = -restTicks(core)
}

function restTicks({ options }: Core): number {
  return (REST_HEARTBEATS - 1) * options.heartbeatTicks
}

/** Whether every follower has everything, and nothing is in progress. */
function isQuiet(core: Core, leading: Leadership): boolean {
  const { lastIndex } = core.log
  if (!core.mayRest || !leading.serving || core.commitIndex !== lastIndex || leading.transfer !== undefined)
    return false
  if (leading.reads.isRoundUnderWay || leading.reads.isAnyWaiting || !core.isConfigurationConfirmed) return false
  return [...leading.followers.values()].every(
    ({ state, matchIndex, hasLostLog, recentlyActive, wasActive }) =>
      state === 'replicate' && matchIndex === lastIndex && !hasLostLog && (recentlyActive || wasActive),
  )
}
