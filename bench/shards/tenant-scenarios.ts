import { setTimeout as pause } from 'node:timers/promises'
import { until } from '../../src/demo/local-fleet/until.ts'
import { progress } from '../lib/report.ts'
import { median, sum } from '../lib/statistics.ts'
import { audit } from './audit.ts'
import { type Deployment, type Replica, tally, uses } from './deployment.ts'
import type { Step } from './replica-load.ts'
import type { Scope } from './server.ts'
import { countAll } from './statements.ts'

const SAMPLE_MS = 10
/** So that no caller gives up while it waits for room, however slow the machine is. */
const QUEUE_MS = 600_000

/** The most connections that one of these users has to one server, sampled while `work` runs. */
async function connectionsDuring({ servers }: Deployment, users: readonly string[], work: Promise<unknown>, to: Scope) {
  const samples: number[] = []
  let isOver = false
  const sample = async (): Promise<void> => {
    do {
      samples.push(Math.max(...(await Promise.all(servers.map((server) => server.connections(users, to)))).flat()))
      await pause(SAMPLE_MS)
    } while (!isOver)
  }
  await Promise.all([sample(), work.finally(() => (isOver = true))])
  return { median: median(samples).value, max: samples.reduce((a, b) => Math.max(a, b)) }
}

async function createUser({ servers }: Deployment, name: string): Promise<string> {
  await Promise.all(servers.map((server) => server.createUser(name)))
  return name
}

/** Starts replicas one after the other. Each makes one transfer between two tenants. */
export async function startIdleReplicas(deployment: Deployment, count: number, idleMs?: number) {
  const { run, servers, tenants, prng } = deployment
  const statements = await countAll(run, servers)
  const options = { urls: statements.urls, tenants: { connectionsMax: 20, ...(idleMs !== undefined && { idleMs }) } }
  const [users, replicas, startupsMs] = [[] as string[], [] as Replica[], [] as number[]]
  while (replicas.length < count) {
    const user = await createUser(deployment, `idle_${tenants.length}_${replicas.length}`)
    const replica = await deployment.startReplica({ ...options, user })
    // From the first server to the second, so that all replicas do the same work.
    const first = 2 * prng.below(Math.floor(tenants.length / 2))
    await until(
      'a transfer commits',
      async () => (await replica.transfer(tenants[first]!, tenants[first + 1]!)) === 'committed',
    )
    startupsMs.push(await replica.uptimeMs())
    users.push(user)
    replicas.push(replica)
  }

  /** Waits until their tenants are closed, and then watches them for `watchMs`. */
  const watch = async (watchMs: number) => {
    for (const replica of replicas) await until('its tenants are closed', () => holdsNoTenant(replica))
    const waiting = pause(watchMs)
    const [counts, connections] = await Promise.all([
      statements.during(() => waiting),
      connectionsDuring(deployment, users, waiting, 'all'),
    ])
    const heaps = await Promise.all(replicas.map(async (replica) => (await replica.memory()).heapBytes))
    const passes: number[] = []
    // The least of several, because a periodic scan may fall into one.
    while (passes.length < 4) passes.push(sum(await statements.during(() => replicas[0]!.resolve())))
    await Promise.all(replicas.map((replica) => replica.stop()))
    return {
      tenants: tenants.length,
      startupMs: { median: median(startupsMs).value, max: Math.max(...startupsMs) },
      connections,
      statementsPerMinute: (sum(counts) / count / watchMs) * 60_000,
      statementsOfResolve: Math.min(...passes),
      heapBytes: median(heaps).value,
    }
  }
  return { watch, connections: async () => (await connectionsDuring(deployment, users, Promise.resolve(), 'all')).max }
}

async function holdsNoTenant(replica: Replica): Promise<boolean> {
  await pause(500)
  return (await replica.memory()).tenants === 0
}

export interface ChurnSize {
  readonly passes: number
  readonly connectionsMax: number
  /** More than the pools that fit, so that callers wait for room. */
  readonly callers: number
}

/** One replica makes a transfer in every tenant, several times. */
export async function churn(deployment: Deployment, { passes, connectionsMax, callers }: ChurnSize) {
  const { tenants, journal } = deployment
  const user = await createUser(deployment, 'churn')
  const replica = await deployment.startReplica({
    user,
    tenants: { connectionsMax, idleMs: 1_000 },
    timeoutMs: QUEUE_MS,
  })
  const found = []
  while (found.length < passes) {
    progress(`pass ${found.length + 1} of ${passes} through ${tenants.length} tenants`)
    const beganMs = performance.now()
    const connections = await connectionsDuring(deployment, [user], replica.sweep(tenants, callers), 'tenants')
    const perSecond = (tenants.length / 2 / (performance.now() - beganMs)) * 1_000
    await until('the closed tenants are garbage', () => holdsNoTenant(replica))
    found.push({ perSecond, connections, heapBytes: (await replica.memory()).heapBytes })
  }
  await replica.stop()
  const own = journal.transfers.filter(({ pid }) => pid === replica.pid)
  return { passes: found, results: tally(own.map(({ result }) => result!)) }
}

const ARRIVALS = { perSecond: 50, runningMax: 4 }
const STEPS: readonly Step[] = ['commit', 'decide']

/**
 * Two replicas are busy. In each round, one of them begins to use new tenants, and is then killed while it commits a transfer between two of
 * them. The other one has never heard of these.
 */
export async function recoverNewTenants(deployment: Deployment, kills: number) {
  const { prng, journal } = deployment
  const known = await deployment.addTenants(2)
  const start = async (): Promise<Replica> => {
    const replica = await deployment.startReplica({ tenants: { connectionsMax: 20 } })
    await replica.begin(known, ARRIVALS)
    await deployment.commits('in a new replica', ({ pid }) => pid === replica.pid)
    return replica
  }
  const survivor = await start()
  const rounds = []
  while (rounds.length < kills) {
    if (rounds.length % 10 === 0) progress(`kill ${rounds.length + 1} of ${kills}`)
    const victim = await start()
    const added = await deployment.addTenants(2)
    await victim.begin([...known, ...added], ARRIVALS)
    await deployment.commits('in a new tenant', (transfer) => added.some((name) => uses(transfer, name)))
    // So that the kill falls anywhere between two scans.
    await pause(prng.below(400))
    const step: Step = STEPS[rounds.length % STEPS.length]!
    const [from, to] = prng.chance(0.5) ? added : added.toReversed()
    const { transfer, atMs } = await deployment.killBefore(step, victim, from!, to!)
    const left = async () => (await deployment.prepared()).filter(({ txid }) => journal.get(txid).pid === victim.pid)
    await until('the survivor has ended the branches', async () => (await left()).length === 0)
    const heldMs = Date.now() - atMs
    await survivor.askOutcomes([transfer.txid])
    rounds.push({ step, heldMs, outcome: journal.get(transfer.txid).outcomes![0]! })
  }
  return { rounds, audit: await audit(deployment, [survivor]) }
}
