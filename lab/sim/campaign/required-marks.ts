import type { Profile } from '../faults/plan.ts'
import type { CampaignState } from './campaign.ts'

/** A campaign with fewer runs need not reach any mark. */
const RUNS_MIN = 300

/** Rare branches. A campaign that never reaches one of them proves nothing about it, so it fails as too weak. */
const DATABASE_MARKS: readonly string[] = [
  'ambush: change',
  'ambush: chunk',
  'ambush: doubt',
  'ambush: elected',
  'ambush: install',
  'ambush: joint',
  'ambush: vote',
  'application: aborted, presumed',
  'application: asks about a txid that was never claimed',
  'application: asks about what an earlier run began',
  'application: dies at work, killed',
  'application: dies at work, power',
  'bits rotted',
  'came back in doubt',
  'change refused: notCaughtUp',
  'conflicting suffix replaced',
  'database: a client fell silent for ever',
  'database: PREPARE after an error rolls back',
  'database: a prepared branch is busy, being ended',
  'database: a prepared branch is busy, its session lives',
  'database: a prepared branch outlives its session',
  'database: a prepared branch that wrote nothing was lost with its session',
  'database: an administrator ends a prepared branch, aborted',
  'database: an administrator ends a prepared branch, committed',
  'database: an error took back its statement alone',
  'database: answer lost after the effect',
  'database: connection lost before the statement',
  'database: its client went away in the middle of a statement',
  'database: no place is left for a prepared branch',
  'database: prepared branches survive a crash',
  'database: session ended by an administrator',
  'dead member replaced',
  'doubtful node rebuilt',
  'entries read back from disk',
  'entries refused: they do not fit',
  'fatal EIO',
  'fatal WAL_FAILED',
  'fault bitFlip',
  'fault blackout',
  'fault crash',
  'fault crashAt',
  'fault partition',
  'fault pause',
  'fault splitJoint',
  'fault wallJump',
  'fault network',
  'forwarded read refused',
  'joint change left',
  'leadership transferred',
  'ledger restored from a snapshot',
  'member removed',
  'member swapped',
  'participant: an abort comes before its PREPARE',
  'participant: asks, being in doubt',
  'pre-vote refused',
  'proposal refused: notLeader',
  'read forwarded',
  'snapshot installed',
  'snapshot sent',
  'snapshot taken',
  'told to campaign at once',
  'transfer failed: timeout',
  'vote refused',
  'write misdirected',
]

/** The marks of runs with participants. */
const PARTICIPANT_MARKS: readonly string[] = [
  'http: badGateway',
  'http: twice',
  'http: votes commit',
  'http: votes with its answer',
  'kv: opens with branches in doubt',
  'kv: votes commit',
  'kv: votes readOnly',
  'participant: dies when it has voted, killed',
  'participant: dies when it has voted, power',
  'participant: fatal WAL_FAILED',
  'participant: stops in good order',
  'service: opens with branches in its journal',
  'service: votes commit',
  'service: votes readOnly',
]

/** The marks of runs with joined calls. */
const JOINING_MARKS: readonly string[] = [
  'joining: a call is doubled',
  'joining: a call is lost',
  'joining: a call is optional',
  'joining: a call is replayed',
  'joining: a call is retried',
  'joining: a stray is rolled back beside a commit',
  'joining: answers 200',
  'joining: answers 409',
  'joining: refuses, JOIN_OVER',
  'joining: refuses, JOIN_WRITTEN',
  'joining: votes abort',
  'joining: votes commit',
  'joining: votes readOnly',
]

/** The marks of runs with several logs. */
const LOG_MARKS: readonly string[] = [
  'abort at another log: TXN_FOREIGN',
  'client moves to a raw copy',
  'client moves to another log',
  'client moves with an unconfirmed claim',
  'commit at another log: OUTCOME_PENDING',
  'commit at another log: TXN_FOREIGN',
  'commit at another log: TXN_TOO_OLD',
  'fault twin',
  'fault wipe',
  'guard lifted',
  'inquiry at another log: unknown',
  'orphan ended, aborted',
  'orphan ended, committed',
  'raw copy starts beside its original',
  'raw copy starts instead of its original',
  'recovered copy starts beside its original',
  'recovered copy starts instead of its original',
]

/** The required marks that a campaign did not reach. @param profile the only profile that it ran; undefined: all */
export function missingMarks(
  { runs, marks }: Pick<CampaignState, 'runs' | 'marks'>,
  profile?: Profile | undefined,
): readonly string[] {
  if (runs < RUNS_MIN) return []
  const databases = profile === undefined || profile === 'databases' ? DATABASE_MARKS : []
  const participants =
    profile === undefined || profile === 'participants' || profile === 'joining' ? PARTICIPANT_MARKS : []
  const joining = profile === undefined || profile === 'joining' ? JOINING_MARKS : []
  const logs = profile === undefined || profile === 'logs' ? LOG_MARKS : []
  return [...databases, ...participants, ...joining, ...logs].filter((name) => !marks.has(name))
}
