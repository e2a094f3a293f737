import type { RealVictim } from '../../lab/sim/crash-points/processes.ts'
import type { FailpointName, Txid } from '../../src/base/index.ts'
import { until } from '../support/waiting.support.ts'
import { rollBackByHand } from './hands.ts'
import type { Deed } from './messages.ts'
import type { CrashPointProcesses } from './stage.ts'

/** What a cue is told. */
export interface Cue {
  readonly victim: RealVictim
  /** The transaction at whose point the preceding victim died. */
  readonly precedingTxid: string | undefined
  /** Resolves after this time, or as soon as a process has come to the point. */
  lull(ms: number): Promise<void>
}

/** What makes processes come to a point. */
export interface Occasion {
  /** What the application does meanwhile. */
  readonly deeds: readonly Deed[]
  /**
   * Another process dies first, at another point, and leaves work for others. It gets the transaction that was there.
   */
  readonly precededBy?: readonly [victim: RealVictim, point: FailpointName]
  /** Happens over and over until a process has come to the point. */
  readonly cue?: (stage: CrashPointProcesses, cue: Cue) => Promise<void>
  /** An operator's or a stranger's hand is in it: transactions may end differently here and there. */
  readonly excused?: true
  readonly patienceMs?: number
}

/** Entries behind which the log is surely cut; see the configuration in cast.ts. */
const MOVED_ON = 80

const TRANSFERS: Occasion = { deeds: ['transfer'] }
const ELECTION: Occasion = { deeds: ['transfer'], cue: killLeader }
const LAGGARD: Occasion = { deeds: ['loneStore', 'transfer'], cue: fallBehind }
const MEDDLED: Occasion = {
  deeds: ['mark'],
  precededBy: ['application', 'client.decision.heard'],
  cue: meddle,
  excused: true,
}

/** The first whose beginning fits. */
const OCCASIONS: readonly (readonly [beginning: string, occasion: Occasion])[] = [
  ['coordinator.aborted', { deeds: ['refused'] }],
  // It never comes nearer to the present than a minute, and is looked at every five seconds.
  ['coordinator.watermark', { ...TRANSFERS, patienceMs: 90_000 }],
  ['coordinator.heuristic', MEDDLED],
  ['coordinator.operator', { ...MEDDLED, cue: acknowledge }],
  ['coordinator.leading', ELECTION],
  ['coordinator.inquiry', { deeds: ['ask'] }],
  ['coordinator.resolver', { ...TRANSFERS, precededBy: ['application', 'client.decision.heard'] }],
  ['raft.configuration', { ...TRANSFERS, cue: changeMembers }],
  ['raft.transfer', { ...TRANSFERS, cue: transferLeadership }],
  ['raft.request-vote', ELECTION],
  ['raft.vote', ELECTION],
  ['raft.start', { ...TRANSFERS, cue: restart }],
  ['raft.snapshot-', LAGGARD],
  ['raft.install', LAGGARD],
  ['wal.segment', { ...TRANSFERS, cue: fillLedger }],
  ['wal.removal', { ...TRANSFERS, cue: fillLedger }],
  ['client.one-phase', { deeds: ['lone'] }],
  ['client.rollback', { deeds: ['thrown'] }],
  ['client.abort', { deeds: ['thrown'] }],
  ['database.one-phase', { deeds: ['lone'] }],
  ['database.rollback', { deeds: ['refused'] }],
  ['database.evidence', { ...TRANSFERS, precededBy: ['application', 'database.commit.answered'] }],
  ['kv.refused', { deeds: ['violated'] }],
  ['kv.abort', { deeds: ['refused'] }],
  ['kv.one-phase', { deeds: ['loneStore'] }],
  ['kv.rollback', { deeds: ['thrown'] }],
  // Its commit has no answer, and after the restart the application asks what came of it.
  ['kv.unvoted', { deeds: ['loneStore'], precededBy: ['store', 'kv.one-phase.before-write'] }],
  ['kv.checkpoint', { ...TRANSFERS, cue: fillLedger }],
  ['kv.start', { ...TRANSFERS, cue: restart }],
  // The decision was here and is not carried out: at its next start it asks.
  ['service.inquiry', { ...TRANSFERS, precededBy: ['service', 'service.outcome.before-call'] }],
  ['service.start', { ...TRANSFERS, cue: restart }],
  ['service.refused', { deeds: ['broken'] }],
  ['joining', { deeds: ['joined'] }],
]

/** What a victim needs that is not the one whose point it is. */
const OF_OTHERS: readonly (readonly [beginning: string, occasion: Occasion])[] = [
  ['database.commit', { ...TRANSFERS, precededBy: ['application', 'client.decision.heard'] }],
  ['database.rollback', { ...TRANSFERS, precededBy: ['application', 'client.prepare.voted'] }],
]

/** The same for the service with its journal in its database. */
const OF_PURSE: readonly (readonly [beginning: string, occasion: Occasion])[] = [
  // An instance that dies in doubt has nothing to ask when it is back: the other instance has ended the branch in their
  // journal.
  ['service.inquiry', { deeds: ['purse'], precededBy: ['application', 'client.prepare.voted'] }],
  ['service.start', { deeds: ['purse'], cue: restart }],
  ['service', { deeds: ['purse'] }],
]

export function occasionOf(point: FailpointName, victim: RealVictim): Occasion {
  const isOther = victim === 'coordinator' && point.startsWith('database.')
  const all = [...(isOther ? OF_OTHERS : []), ...(victim === 'sqlService' ? OF_PURSE : []), ...OCCASIONS]
  return all.find(([beginning]) => point.startsWith(beginning))?.[1] ?? TRANSFERS
}

async function killLeader(stage: CrashPointProcesses, { lull }: Cue): Promise<void> {
  const leader = await stage.leader()
  await leader?.kill()
  await lull(1_000)
  leader?.start()
  await lull(500)
}

/** One of those that are to die at their start. */
async function restart({ cast }: CrashPointProcesses, { victim }: Cue): Promise<void> {
  if (victim === 'application') return
  const [first] = cast[victim]
  await first!.kill()
  first!.start()
  await Promise.race([first!.answering().catch(() => {}), first!.ended()])
}

/** One follower is away until the log behind it is cut. */
async function fallBehind(stage: CrashPointProcesses, { lull }: Cue): Promise<void> {
  const leader = await stage.leader()
  const follower = stage.cast.coordinator.find((each) => each !== leader)!
  await follower.kill()
  const from = (await stage.status())?.lastApplied ?? 0
  await until('the log has moved on', async () => ((await stage.status())?.lastApplied ?? 0) > from + MOVED_ON)
  follower.start()
  await lull(3_000)
}

/** A node that is never started becomes a learner, and goes. A node id is never used again. */
let learner = 10

async function changeMembers(stage: CrashPointProcesses): Promise<void> {
  const { members } = await stage.ask({ method: 'members.list' })
  const left = members.find(({ nodeId }) => nodeId > 10)
  if (left !== undefined) await stage.ask({ method: 'members.remove', node: left.nodeId, force: undefined })
  const node = ++learner
  await stage.ask({ method: 'members.add', node, address: `127.0.0.1:${node}`, force: undefined })
}

async function transferLeadership(stage: CrashPointProcesses, { lull }: Cue): Promise<void> {
  await stage.ask({ method: 'transfer', node: undefined })
  await lull(300)
}

/** An operator rolls a branch back by hand that had to commit. */
async function meddle({ banks }: CrashPointProcesses, { precedingTxid, lull }: Cue): Promise<void> {
  await rollBackByHand(banks.urls.north, precedingTxid ?? '')
  await lull(100)
}

async function acknowledge(stage: CrashPointProcesses, cue: Cue): Promise<void> {
  await meddle(stage, cue)
  const txid = cue.precedingTxid
  const found = await stage.ask({ method: 'list', state: 'heuristic', limit: 50 })
  if (!found.some((each) => each.txid === txid)) return
  await stage.ask({ method: 'settle.acknowledge', txid: txid as Txid, by: 'operator', reason: 'seen' })
}

/** Files of a log are made ahead, and go when all in them is stored. */
async function fillLedger({ ledger }: CrashPointProcesses): Promise<void> {
  await ledger.put('ballast', 'x'.repeat(1_000_000))
}
