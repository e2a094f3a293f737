import { setTimeout as pause } from 'node:timers/promises'
import { until } from '../../src/demo/local-fleet/until.ts'
import { progress } from '../lib/report.ts'
import { spread, sum } from '../lib/statistics.ts'
import { audit } from './audit.ts'
import { type Deployment, type Replica, tally, uses } from './deployment.ts'
import type { Arrivals, ReplicaOptions } from './replica-load.ts'
import type { Server } from './server.ts'
import { type Account, type Transfer, UNKNOWN } from './transfers.ts'

export interface OutageSize {
  /** The name of the server that is killed. */
  readonly victim: string
  /** For each of two replicas. */
  readonly perSecond: number
  /** The time before the kill, and after the recovery. */
  readonly upMs: number
  readonly downMs: number
}

/** Kills one server while it decides a transfer, and follows the transfers between the others. All timeouts are the defaults. */
export async function outage(deployment: Deployment, { victim, perSecond, upMs, downMs }: OutageSize) {
  const { journal, shards, servers, prng } = deployment
  const [server, others] = [deployment.serverOf(victim), servers.filter(({ name }) => name !== victim)]
  const replicas = [await deployment.startReplica(), await deployment.startReplica()]
  // Requests keep arriving while others wait, so a pool that fills up shows.
  for (const replica of replicas) await replica.begin(shards, { perSecond, runningMax: Number.POSITIVE_INFINITY })
  for (const name of shards) await deployment.commits(`from ${name}`, ({ from }) => from.database === name)
  const timed = async (forMs: number) => {
    const fromMs = Date.now()
    await pause(forMs)
    return { fromMs, toMs: Date.now() }
  }
  const before = await timed(upMs)

  progress(`killing the server ${victim} for ${downMs / 1_000} s`)
  await replicas[0]!.killDecider(server.local.pid!, victim, prng.pick(others).name)
  await server.kill()
  const killedMs = journal.lastCrash.atMs
  const during = { fromMs: killedMs, toMs: (await timed(killedMs + downMs - Date.now())).toMs }
  await deployment.commits('while the server is down', () => true)
  const inDoubt = (await deployment.prepared(others))
    .map(({ txid }) => journal.get(txid))
    .filter((each) => uses(each, victim))
  const lockedRows = inDoubt.flatMap(({ from, to }) => [from, to]).filter(({ database }) => database !== victim)

  await server.local.restart()
  const restartedMs = Date.now()
  const isOld = ({ txid }: { readonly txid: string }): boolean => journal.get(txid).begunMs <= during.toMs
  await until('the branches in doubt have ended', async () => !(await deployment.prepared()).some(isOld))
  const recoveryMs = Date.now() - restartedMs
  await deployment.commits('in the restarted server', (transfer) => uses(transfer, victim))
  const after = await timed(upMs)
  const found = await audit(deployment, replicas)
  await Promise.all(replicas.map((replica) => replica.stop()))

  const isLocked = (account: Account) =>
    lockedRows.some(({ database, id }) => database === account.database && id === account.id)
  const needsLockedRow = ({ from, to }: Transfer): boolean => isLocked(from) || isLocked(to)
  const summary = ({ fromMs, toMs }: typeof before, matches: (transfer: Transfer) => boolean) => {
    const all = journal.transfers.filter(
      (each) => each.begunMs >= fromMs && each.begunMs < toMs && !uses(each, victim) && matches(each),
    )
    const failures = all.flatMap(({ result }) => (result === 'committed' ? [] : result!))
    const perSecond = ((all.length - failures.length) / (toMs - fromMs)) * 1_000
    return { perSecond, ...spread(all.map(({ begunMs, endedMs }) => endedMs! - begunMs)), failures: tally(failures) }
  }
  const phases = {
    before: summary(before, () => true),
    during: summary(during, (each) => !needsLockedRow(each)),
    blocked: summary(during, needsLockedRow),
    after: summary(after, () => true),
  }
  return { phases, inDoubt: inDoubt.length, recoveryMs, audit: found }
}

export interface KillsSize {
  readonly kills: number
  /** The options of each replica. Its successors get the same. */
  readonly replicas: readonly Partial<ReplicaOptions>[]
  /** For each replica. */
  readonly arrivals: Arrivals
}

/** Every second kill of a replica is aimed at a commit, which few random ones would hit. */
const KILLS = ['decide', 'server', 'replica', 'commit', 'decider', 'replica'] as const
const PAUSE_MS_MAX = 300
/** Kills come so fast that few processes would live until a cleanup. So one replica is spared for this many kills. */
const SPARED_KILLS = 12

/** Kills replicas and servers under random transfers, and restarts each at once. The first replica must have a list. */
export async function killAtRandom(deployment: Deployment, { kills, replicas: plans, arrivals }: KillsSize) {
  const { journal, shards, servers, prng } = deployment
  const start = async (slot: number): Promise<Replica> => {
    const replica = await deployment.startReplica(plans[slot])
    await replica.begin(shards, arrivals)
    await deployment.commits('in a new replica', ({ pid }) => pid === replica.pid)
    return replica
  }
  const replicas: Replica[] = []
  for (const slot of plans.keys()) replicas.push(await start(slot))

  const done: string[] = []
  while (done.length < kills) {
    if (done.length % 25 === 0)
      progress(`kill ${done.length + 1} of ${kills}, ${journal.committed.length} transfers committed`)
    await pause(prng.below(PAUSE_MS_MAX))
    const kind = KILLS[done.length % KILLS.length]!
    const spared = Math.floor(done.length / SPARED_KILLS) % plans.length
    const slot = prng.pick([...plans.keys()].filter((each) => each !== spared))
    const server = prng.pick(servers)
    const [replica, other] = [replicas[slot]!, prng.pick(shards.filter((name) => name !== server.name))]
    if (kind === 'server' || kind === 'decider') {
      if (kind === 'decider') await replica.killDecider(server.local.pid!, server.name, other)
      await server.kill()
      await server.local.restart()
      await deployment.commits('in a restarted server', (transfer) => uses(transfer, server.name))
    } else {
      if (kind === 'replica') await deployment.kill(replica)
      else await deployment.killBefore(kind, replica, server.name, other)
      const last = journal.transfers.filter(({ pid }) => pid === replica.pid).slice(-arrivals.runningMax - 1)
      // An inquiry can decide a transaction, and recovery must also work without one.
      if (prng.chance(0.5)) await replicas[spared]!.followOutcomes(last.map(({ txid }) => txid))
      replicas[slot] = await start(slot)
    }
    done.push(kind === 'server' || kind === 'decider' ? 'servers' : 'replicas')
  }

  await until('a cleanup has deleted commit rows', async () => (await deletedRows(deployment)) > 0)
  const found = await audit(deployment, replicas)
  await Promise.all(replicas.map((replica) => replica.stop()))
  const unanswered = journal.transfers.filter(({ result = UNKNOWN }) => result === UNKNOWN)
  const killedInCommit = unanswered.filter(({ preparedMs }) => preparedMs !== undefined).length
  return { kills: tally(done), killedInCommit, deletedRows: await deletedRows(deployment), audit: found }
}

/** A lower bound: the acknowledged transfers, less the rows in the decision tables. */
async function deletedRows({ journal, servers }: Deployment): Promise<number> {
  const committed = journal.committed.length
  const count = 'select count(*) as n from concordat_decision'
  const rowsIn = (server: Server): Promise<number> =>
    server.queryIn(server.name, count).then(
      ([rows]) => Number(rows![0]!.n),
      // The table is created on its first use.
      (error) => (['42P01', 'ER_NO_SUCH_TABLE'].includes(error.code) ? 0 : Promise.reject(error)),
    )
  return committed - sum(await Promise.all(servers.map(rowsIn)))
}

/** Two replicas each lock an account, and then need the other's. */
export async function deadlocks(
  deployment: Deployment,
  pairs: readonly (readonly [string, string])[],
  rounds: number,
  timeoutMs?: number,
) {
  const options = timeoutMs === undefined ? {} : { timeoutMs }
  const [first, second] = [await deployment.startReplica(options), await deployment.startReplica(options)]
  const found = []
  for (const pair of pairs) {
    progress(`${rounds} deadlocks between ${pair.join(' and ')}`)
    const own = []
    for (let id = 0; id < rounds; id++) {
      const [left, right] = pair.map((database) => ({ database, id })) as [Account, Account]
      await Promise.all([first.hold(left, right), second.hold(right, left)])
      const closedMs = performance.now()
      const results = await Promise.all([first.proceed(), second.proceed()])
      own.push({ ms: performance.now() - closedMs, errors: results.filter((result) => result !== 'committed') })
      await pause(deployment.prng.below(PAUSE_MS_MAX))
    }
    found.push({ pair, rounds: own })
  }
  const checked = await audit(deployment, [first, second])
  await Promise.all([first.stop(), second.stop()])
  return { pairs: found, audit: checked }
}
