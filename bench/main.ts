import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { benchCatchUp } from './catch-up.ts'
import { benchCheckout, benchCheckoutLocks } from './checkout.ts'
import { benchConsole } from './console.ts'
import { benchConsolePages } from './console-pages.ts'
import { ONE_DATABASE_ROWS, ROWS } from './costs/rows.ts'
import { benchCosts } from './costs.ts'
import { benchDeadlocks } from './deadlocks.ts'
import { benchDecisions } from './decisions.ts'
import { benchFailover } from './failover.ts'
import { benchFirstTransaction } from './first-transaction.ts'
import { benchIdle } from './idle.ts'
import { benchInDoubt } from './in-doubt.ts'
import { benchKeyValue } from './key-value.ts'
import { describeActivity, describeMachine, watchStealTime } from './lib/machine.ts'
import { recordedArguments, writeSection } from './lib/page.ts'
import type { Report } from './lib/report.ts'
import { CannotRunError, inRun, type Run } from './lib/run.ts'
import { benchLogs } from './logs.ts'
import { benchMemory } from './memory.ts'
import { benchMessages } from './messages.ts'
import { benchMetrics } from './metrics.ts'
import { benchOneDatabase } from './one-database.ts'
import { benchPeerLocks } from './peer-locks.ts'
import { NAMES } from './peers/contenders.ts'
import { benchPeers } from './peers.ts'
import { benchRaft } from './raft.ts'
import { benchRecovery } from './recovery.ts'
import { benchRestart } from './restart.ts'
import { benchRoundTrips } from './round-trips.ts'
import { benchSagas } from './sagas.ts'
import { benchSerializable } from './serializable.ts'
import { benchServices } from './services.ts'
import { benchShardCosts, benchShardDeadlocks, benchShardKills, benchShardOutage, benchShardUpgrade } from './shards.ts'
import { benchSim } from './sim.ts'
import { benchTenantRecovery, benchTenants } from './tenants.ts'
import { benchTransfer } from './transfer.ts'

const BENCHES: Readonly<Record<string, (run: Run) => Promise<Report>>> = {
  decisions: benchDecisions,
  transfer: benchTransfer,
  costs: (run) => benchCosts(run, ROWS),
  'one-database-costs': (run) => benchCosts(run, ONE_DATABASE_ROWS),
  'one-database': benchOneDatabase,
  'round-trips': benchRoundTrips,
  'first-transaction': benchFirstTransaction,
  services: benchServices,
  checkout: benchCheckout,
  'checkout-locks': benchCheckoutLocks,
  'key-value': benchKeyValue,
  deadlocks: benchDeadlocks,
  serializable: benchSerializable,
  metrics: benchMetrics,
  console: benchConsole,
  'console-pages': benchConsolePages,
  memory: benchMemory,
  idle: benchIdle,
  five: (run) => benchDecisions(run, 5),
  raft: benchRaft,
  failover: benchFailover,
  logs: benchLogs,
  'in-doubt': benchInDoubt,
  recovery: benchRecovery,
  tenants: benchTenants,
  'tenant-recovery': benchTenantRecovery,
  'shard-costs': benchShardCosts,
  'shard-outage': benchShardOutage,
  'shard-kills': benchShardKills,
  'shard-upgrade': benchShardUpgrade,
  'shard-deadlocks': benchShardDeadlocks,
  'catch-up': benchCatchUp,
  restart: benchRestart,
  sim: benchSim,
  sagas: benchSagas,
  messages: benchMessages,
  peers: (run) => benchPeers(run, 'postgres'),
  'peers-mariadb': (run) => benchPeers(run, 'mariadb'),
  'peer-locks': benchPeerLocks,
}
/** Run only when they are named: they install what they are compared with. */
const ONLY_NAMED = ['one-database', 'checkout', 'sagas', 'peers', 'peers-mariadb', 'peer-locks']
/** The options that only some benchmarks take. */
const TAKEN_BY = {
  only: ['peers', 'peers-mariadb', 'peer-locks'],
  node: ['peers', 'peers-mariadb'],
  tenants: ['tenants'],
  replicas: ['tenants'],
  callers: ['costs', 'one-database-costs', 'recovery'],
  'warm-up': ['costs', 'one-database-costs', 'one-database', 'checkout', 'peers', 'peers-mariadb'],
}

const KILLS = 100
const TENANTS = 1_000
const REPLICAS = 10
const WARM_UP = 10_000
/** Also the most: each row has a connection for each caller, and all rows share the servers. */
const CALLERS = 32

const USAGE = `npm run bench -- ${Object.keys(BENCHES)
  .map((name) => `[${name}]`)
  .join(' ')} [options]

Without a name, all benchmarks run except those that install other systems: ${ONLY_NAMED.join(', ')}.
\`sagas\` needs Python. Narayana and Atomikos, in the peer benchmarks, need Java and Maven.

  --seconds <n>        measuring time for each figure (default: 5)
  --transactions <n>   transactions in the memory and restart benchmarks (default: 1000000)
  --kills <n>          kills in failover, logs, in-doubt, recovery, checkout-locks, tenant-recovery, shard-kills, shard-upgrade (default: ${KILLS})
  --tenants <n>        databases in the tenants benchmark, about 4 MB of disk each (default: ${TENANTS})
  --replicas <n>       idle replicas in the tenants benchmark (default: ${REPLICAS})
  --warm-up <n>        transactions before measuring, in ${TAKEN_BY['warm-up'].join(', ')} (default: ${WARM_UP})
  --callers <n>        callers in ${TAKEN_BY.callers.join(', ')}, from 1 to ${CALLERS} (default: ${CALLERS})
  --only <a,b>         contenders in ${TAKEN_BY.only.join(', ')}: ${NAMES.join(', ')}
  --node <path>        a second Node.js program for Concordat's applications, in ${TAKEN_BY.node.join(', ')}
  --json               print the figures as one line of JSON instead of tables
  --write              also write the short form into docs/reference/benchmarks.md, if the benchmark has a section there
  --page               measure and write all sections of that page, or the named ones, with the options that it records
  --profile <dir>      write CPU profiles of the measured processes to this directory

Data is stored in the system's temporary directory; set TMPDIR to measure another disk.`

const OPTIONS = {
  seconds: { type: 'string' },
  transactions: { type: 'string' },
  kills: { type: 'string' },
  'warm-up': { type: 'string' },
  callers: { type: 'string' },
  tenants: { type: 'string' },
  replicas: { type: 'string' },
  only: { type: 'string' },
  node: { type: 'string' },
  json: { type: 'boolean' },
  write: { type: 'boolean' },
  page: { type: 'boolean' },
  profile: { type: 'string' },
  help: { type: 'boolean' },
} as const

type Request = ReturnType<typeof parse>

const asked = parse(process.argv.slice(2))
const all: Record<string, object> = {}

for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.once(signal, () => process.exit(130))

for (const request of asked.values.page ? requestsOfPage(asked) : [asked]) {
  for (const name of request.names) await measure(name, request)
}
if (asked.values.json) console.log(JSON.stringify(all))

function parse(args: readonly string[]) {
  const { values, positionals } = parseArgs({ args: [...args], allowPositionals: true, options: OPTIONS })
  if (values.help) exit(USAGE, 0)
  const names = positionals.length > 0 ? positionals : Object.keys(BENCHES).filter((name) => !ONLY_NAMED.includes(name))
  const unknown = names.find((name) => BENCHES[name] === undefined)
  if (unknown !== undefined) exit(`there is no benchmark "${unknown}"\n\n${USAGE}`)
  const counts = {
    transactions: Number(values.transactions ?? 1_000_000),
    kills: Number(values.kills ?? KILLS),
    warmUp: Number(values['warm-up'] ?? WARM_UP),
    callers: Number(values.callers ?? CALLERS),
    tenants: Number(values.tenants ?? TENANTS),
    replicas: Number(values.replicas ?? REPLICAS),
  }
  const seconds = Number(values.seconds ?? 5)
  if (!(seconds > 0 && Object.values(counts).every(isCount) && counts.callers <= CALLERS)) exit(USAGE)
  for (const [option, takers] of Object.entries(TAKEN_BY)) {
    if (option in values && !names.some((name) => takers.includes(name)))
      exit(`--${option} applies only to these benchmarks: ${takers.join(', ')}`)
  }
  const profile = values.profile === undefined ? undefined : resolve(values.profile)
  const options = { ...counts, seconds, profile, only: values.only?.split(','), node: values.node }
  return { values, positionals, names, options }
}

function requestsOfPage({ values, positionals }: Request): readonly Request[] {
  if (Object.keys(values).length > 1) exit('--page takes no other option, because the page records them')
  const recorded = recordedArguments()
  const missing = positionals.find((name) => !recorded.some(([first]) => first === name))
  if (missing !== undefined) exit(`the page has no section for "${missing}"; run it without --page`)
  const chosen = recorded.filter(([name]) => positionals.length === 0 || positionals.includes(name!))
  return chosen.map((args) => parse([...args, '--write']))
}

async function measure(name: string, request: Request): Promise<void> {
  const activity = request.values.write ? await describeActivity() : ''
  const directory = mkdtempSync(join(tmpdir(), 'concordat-bench-'))
  // Also on Ctrl-C.
  const clean = (): void => rmSync(directory, { recursive: true, force: true, maxRetries: 3 })
  process.once('exit', clean)
  const [{ full, brief }, stealTime] = [describeMachine(directory), watchStealTime()]
  try {
    const { text, summary = text, figures } = await inRun({ ...request.options, directory }, BENCHES[name]!)
    const [stolen, command, date] = [stealTime(), commandOf(name, request), new Date().toISOString().slice(0, 10)]
    all[name] = { machine: full + stolen, command, date, ...figures }
    if (!request.values.json)
      console.log(`\n## ${name}\n\nMachine: ${full}${stolen}. Date: ${date}. Command: \`${command}\`.\n\n${text}`)
    if (request.values.write) writeSection(name, command, `${brief}, ${activity}${stolen}, ${date}`, summary)
  } catch (error) {
    if (!(error instanceof CannotRunError)) throw error
    console.error(`bench: ${error.message}`)
    process.exitCode = 1
  } finally {
    process.off('exit', clean)
    clean()
  }
}

/** The command that repeats one benchmark. The path of the second Node.js would mean nothing on another machine. */
function commandOf(name: string, { values, options: { seconds, kills } }: Request): string {
  const words = [`npm run bench -- ${name} --seconds ${seconds}`]
  if (kills !== KILLS) words.push(`--kills ${kills}`)
  for (const option of ['warm-up', 'callers', 'tenants', 'replicas', 'only', 'node'] as const) {
    if (option in values && TAKEN_BY[option].includes(name))
      words.push(`--${option}`, option === 'node' ? 'PATH' : values[option]!)
  }
  return words.join(' ')
}

function isCount(value: number): boolean {
  return Number.isInteger(value) && value > 0
}

function exit(message: string, code = 2): never {
  console.error(message)
  process.exit(code)
}
