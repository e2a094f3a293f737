import { type Command, InvalidArgumentError, Option } from 'commander'
import type { KillSchedule } from '../../demo/index.ts'
import { missingParts, runInstalledDemo } from './demo-installation.ts'

interface DemoFlags {
  readonly once?: boolean
  readonly json?: boolean
  readonly yes?: boolean
  readonly databasesOnly?: boolean
  readonly auditor?: boolean
  readonly seconds?: number
  readonly decideIn: 'fleet' | 'database'
  readonly applications?: number
  readonly concurrency: number
  readonly leaderKillEvery: number
  readonly applicationKillEvery?: number
  readonly participantKillEvery: number
  readonly databaseKillEvery: number
  readonly etcdKillEvery: number
  readonly log: 'raft' | 'etcd'
  readonly killEvery?: number
  readonly kills?: number
  readonly seed: number
}

/** With a deciding database there is no coordinator, etcd, store or service, and the databases are not killed. */
const FLEET_FLAGS = [
  '--log',
  '--leader-kill-every',
  '--participant-kill-every',
  '--database-kill-every',
  '--etcd-kill-every',
]

/** `concordat demo`: books trips while it kills processes. The only file of the product that imports `src/demo`. */
export function addDemoCommand(program: Command): void {
  program
    .command('demo')
    .description('book trips over databases, a key-value store and two services while all of them are killed')
    .option('--once', 'run for --seconds, or up to 2 minutes longer until a trip is booked, then audit and exit')
    .option('--json', 'print the result as one line of JSON (the last line of stdout)')
    .option('--yes', 'install drivers and a database server for the demo, if they are missing, without a question')
    .option('--databases-only', 'only start two temporary PostgreSQL servers and print their URLs; Ctrl-C deletes them')
    .option('--auditor', 'also move money between the two databases, and sum it in globally serializable transactions')
    .option('--seconds <n>', 'how long a --once run books (default: 30; with --kills no limit)', positive)
    .addOption(
      new Option('--decide-in <where>', 'database: run on two databases alone, and kill only the applications')
        .choices(['fleet', 'database'])
        .default('fleet'),
    )
    .option('--applications <n>', 'application processes (default: 2; with --decide-in database 3)', positive)
    .option('--concurrency <n>', 'concurrent bookings in each application', positive, 8)
    .option('--leader-kill-every <seconds>', 'kill -9 the leader this often', positive, 10)
    .option(
      '--application-kill-every <seconds>',
      'kill -9 an application this often (default: 7; with --decide-in database 3)',
      positive,
    )
    .option('--participant-kill-every <seconds>', 'kill -9 the key-value store or a service this often', positive, 8)
    .option('--database-kill-every <seconds>', 'kill -9 a database server this often', positive, 20)
    .option('--etcd-kill-every <seconds>', 'with --log etcd: kill -9 one of its members this often', positive, 9)
    .addOption(
      new Option('--log <kind>', 'keep decisions in the coordinators’ own log (raft), or in etcd')
        .choices(['raft', 'etcd'])
        .default('raft'),
    )
    .option('--kill-every <seconds>', 'kill -9 any one process this often, instead of those above', positive)
    .option('--kills <n>', 'end a --once run after n kills', positive)
    .option('--seed <n>', 'seed for the choice of processes to kill', positive, 1)
    .action(async (flags: DemoFlags, command: Command) => {
      if (flags.databasesOnly) refuseDemoFlags(command)
      if (flags.decideIn === 'database') refuseFleetFlags(command)
      const missing = missingParts()
      if (missing.length > 0) return await runInstalledDemo(missing, flags.yes === true)
      // Imported late, because the module depends on the packages checked above.
      const { runDatabasesOnly, runDemo } = await import('../../demo/index.ts')
      if (flags.databasesOnly) return await runDatabasesOnly()
      process.exitCode = await runDemo({
        once: flags.once === true,
        json: flags.json === true,
        seconds: flags.seconds ?? (flags.kills === undefined ? 30 : undefined),
        applications: flags.applications ?? (flags.decideIn === 'fleet' ? 2 : 3),
        concurrency: flags.concurrency,
        kills: schedule(flags),
        killsMax: flags.kills,
        seed: flags.seed,
        hasAuditor: flags.auditor === true,
        decideIn: flags.decideIn,
        log: flags.log,
      })
    })
}

function refuseDemoFlags(command: Command): void {
  const flag = givenFlags(command).find((given) => given !== '--databases-only' && given !== '--yes')
  if (flag === undefined) return
  command.error(`error: ${flag} can't be used with --databases-only, which books no trips. Leave one of them out.`)
}

function refuseFleetFlags(command: Command): void {
  const flag = givenFlags(command).find((given) => FLEET_FLAGS.includes(given))
  if (flag === undefined) return
  command.error(
    `error: ${flag} can't be used with --decide-in database, which runs no coordinator and kills only applications. Leave one of them out.`,
  )
}

function givenFlags(command: Command): readonly string[] {
  return command.options
    .filter((option) => command.getOptionValueSource(option.attributeName()) === 'cli')
    .map(({ long = '' }) => long)
}

function schedule(flags: DemoFlags): KillSchedule {
  if (flags.killEvery !== undefined) return { anyEveryMs: flags.killEvery * 1_000 }
  if (flags.decideIn === 'database') return { anyEveryMs: (flags.applicationKillEvery ?? 3) * 1_000 }
  return {
    leaderEveryMs: flags.leaderKillEvery * 1_000,
    applicationEveryMs: (flags.applicationKillEvery ?? 7) * 1_000,
    participantEveryMs: flags.participantKillEvery * 1_000,
    databaseEveryMs: flags.databaseKillEvery * 1_000,
    etcdEveryMs: flags.etcdKillEvery * 1_000,
  }
}

function positive(text: string): number {
  const value = Number(text)
  if (!(value > 0)) throw new InvalidArgumentError('expected a number above 0')
  return value
}
