// The tenants are divided between a PostgreSQL and a MariaDB server, each with one deciding database. mysql2's pool of the deciding database has
// `maxIdle: 1`.
//
// `tenants`: the servers do not flush to disk. Each replica makes one transfer between two tenants, and is watched once it has closed them. Then
// one replica makes a transfer in every tenant, three times. The servers count the connections, and the heap is measured after a garbage
// collection.
//
// `tenant-recovery`: a busy replica begins to use two new tenants, and is killed while it commits a transfer between them. The time runs until
// another busy replica, which has never opened them, has ended its branches.

import { count, ms, progress, type Report, report, table } from './lib/report.ts'
import { CannotRunError, type Run } from './lib/run.ts'
import { spread } from './lib/statistics.ts'
import { auditNotes, countsText } from './shards/audit-notes.ts'
import { Deployment } from './shards/deployment.ts'
import { churn, recoverNewTenants, startIdleReplicas } from './shards/tenant-scenarios.ts'

const KINDS = ['postgres', 'mariadb'] as const
const FEW_TENANTS = 10
/** By default two minutes, because one of the replicas cleans up about once a minute. */
const WATCH_TIMES = 24
const CHURN = { passes: 3, connectionsMax: 20, callers: 16 }

const mib = (bytes: number): string => `${(bytes / 2 ** 20).toFixed(1)} MiB`

async function withTenants(run: Run, tenants: number): Promise<Deployment> {
  const deployment = await Deployment.start(run, KINDS, { isDurable: false })
  while (deployment.tenants.length < tenants) {
    progress(`tenants: ${deployment.tenants.length} of ${tenants} databases created`)
    await deployment.addTenants(Math.min(100, tenants - deployment.tenants.length))
  }
  return deployment
}

/** What idle replicas cost with few and with many tenants, and what a replica keeps after it has used them all. */
export async function benchTenants(run: Run): Promise<Report> {
  if (run.tenants < FEW_TENANTS) throw new CannotRunError(`--tenants must be at least ${FEW_TENANTS}`)
  const [few, many] = [await withTenants(run, FEW_TENANTS), await withTenants(run, run.tenants)]
  progress(`tenants: starting ${run.replicas} replicas twice`)
  const groups = [await startIdleReplicas(few, run.replicas), await startIdleReplicas(many, run.replicas)]
  progress(`tenants: watching them for ${run.seconds * WATCH_TIMES} s, once their tenants are closed`)
  const idle = await Promise.all(groups.map((group) => group.watch(run.seconds * WATCH_TIMES * 1_000)))
  const { passes, results } = await churn(many, CHURN)

  const row = (title: string, cell: (found: (typeof idle)[number]) => string) => [title, ...idle.map(cell)]
  const idleTable = table(
    [`each of ${run.replicas} idle replicas`, ...idle.map(({ tenants }) => `${count(tenants)} tenants`)],
    [
      row('start to first commit, median', ({ startupMs }) => ms(startupMs.median)),
      row('start to first commit, max', ({ startupMs }) => ms(startupMs.max)),
      row('connections to a server, median', ({ connections }) => count(connections.median)),
      row('connections to a server, max', ({ connections }) => count(connections.max)),
      row('statements per minute', ({ statementsPerMinute }) => statementsPerMinute.toFixed(1)),
      row('statements of one `resolve()`', ({ statementsOfResolve }) => count(statementsOfResolve)),
      row('heap', ({ heapBytes }) => mib(heapBytes)),
    ],
  )
  const churnTable = table(
    ['pass through all tenants', 'transfers per second', "connections to a server's tenants, max", 'heap afterwards'],
    passes.map(({ perSecond, connections, heapBytes }, at) => [
      String(at + 1),
      count(perSecond),
      count(connections.max),
      mib(heapBytes),
    ]),
  )
  const note = `${CHURN.callers} callers, \`connectionsMax: ${CHURN.connectionsMax}\`. Results: ${countsText(results)}.`
  const rates = passes.map(({ perSecond }) => count(perSecond)).join(', ')
  const summary = `${idleTable}\n\nTransfers per second that each open two tenants, in successive passes through all tenants: ${rates}.`
  return { ...report({ idle, passes, results }, idleTable, churnTable, [note]), summary }
}

/** How long the locks of a killed replica are held in tenants that the survivor has never opened. */
export async function benchTenantRecovery(run: Run): Promise<Report> {
  const { rounds, audit } = await recoverNewTenants(await Deployment.start(run, KINDS), run.kills)
  const cases = Object.entries({ decide: 'before the decision', commit: 'after the decision' }).map(([step, when]) => {
    return { when, ...spread(rounds.filter((round) => round.step === step).map(({ heldMs }) => heldMs)) }
  })
  const rows = cases.map(({ when, count, p50Ms, maxMs }) => [when, String(count), ms(p50Ms), ms(maxMs)])
  return report({ cases, audit }, table(['killed', 'kills', 'median', 'max'], rows), auditNotes(audit))
}
