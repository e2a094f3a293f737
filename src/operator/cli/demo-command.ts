import { type Command, InvalidArgumentError, Option } from 'commander'
import type { KillSchedule } from '../../demo/index.ts'
import { missingParts, runInstalledDemo } from './demo-installation.ts'

interface DemoFlags {
  readonly once?: boolean
  readonly json?: boolean
  readonly yes?: boolean
  readonly seconds?: number
  readonly applications: number
  readonly concurrency: number
  readonly leaderKillEvery: number
  readonly applicationKillEvery: number
  readonly participantKillEvery: number
  readonly databaseKillEvery: number
  readonly etcdKillEvery: number
  readonly log: 'raft' | 'etcd'
  readonly killEvery?: number
  readonly kills?: number
  readonly seed: number
}

/** `concordat demo`: books trips while it kills processes. The only file of the product that imports `src/demo`. */
export function addDemoCommand(program: Command): void {
  program
    .command('demo')
    .description('book trips over databases, a key-value store and two services while all of them are killed')
    .option('--once', 'run for --seconds, then end, audit and exit')
    .option('--json', 'print the result as one line of JSON (the last line of stdout)')
    .option('--yes', 'install drivers and a database server for the demo, if they are missing, without a question')
    .option('--seconds <n>', 'how long a --once run books (default: 30; with --kills no limit)', positive)
    .option('--applications <n>', 'application processes', positive, 2)
    .option('--concurrency <n>', 'concurrent bookings in each application', positive, 8)
    .option('--leader-kill-every <seconds>', 'kill -9 the leader this often', positive, 10)
    .option('--application-kill-every <seconds>', 'kill -9 an application this often', positive, 7)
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
    .action(async (flags: DemoFlags) => {
      const missing = missingParts()
      if (missing.length > 0) return await runInstalledDemo(missing, flags.yes === true)
      // Imported late, because the module depends on the packages checked above.
      const { runDemo } = await import('../../demo/index.ts')
      process.exitCode = await runDemo({
        once: flags.once === true,
        json: flags.json === true,
        seconds: flags.seconds ?? (flags.kills === undefined ? 30 : undefined),
        applications: flags.applications,
        concurrency: flags.concurrency,
        kills: schedule(flags),
        killsMax: flags.kills,
        seed: flags.seed,
        log: flags.log,
      })
    })
}

function schedule(flags: DemoFlags): KillSchedule {
  if (flags.killEvery !== undefined) return { anyEveryMs: flags.killEvery * 1_000 }
  return {
    leaderEveryMs: flags.leaderKillEvery * 1_000,
    applicationEveryMs: flags.applicationKillEvery * 1_000,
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
