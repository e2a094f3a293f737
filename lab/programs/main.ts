import { existsSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { meetNeeds, programOf } from '../../scripts/lib/needs.ts'
import { Campaign, formatFinding, type Plan, type Report } from './campaign.ts'
import { type AnyHazard, hazardsOf } from './families.ts'
import { ISOLATED_HAZARDS, MIXED_HAZARDS } from './generate.ts'
import { Lane, OWN_ENTRY } from './lane.ts'
import { allCellsMatching, cellName } from './matrix.ts'
import { PROGRAMS_PER_ISOLATED_ROUND, schedule } from './schedule.ts'
import { SERVICE_HAZARDS } from './services/program.ts'

/** Indented lines of at most 100 characters of names. */
const listed = (names: readonly string[]): string =>
  names.join(', ').replace(/(.{1,100})(?: |$)/g, `\n${' '.repeat(20)}$1`)

const USAGE = `npm run programs -- [options]

Generates application programs, runs them on real servers, and checks that each commits all of its writes or none.

  --count N       the number of programs, spread evenly over the cells (10000)
  --seed N        determines the programs, but not their timing (1)
  --cell FILTER   only cells with these parts in their names, such as pg/knex,kysely/off
  --list          print the names of the cells: server/driver/ORM/mode/internals, or server/joined/framework/mode
  --only A,B      concentrate on some hazards:${listed(MIXED_HAZARDS)}
                  isolated, in short rounds of their own:${listed(ISOLATED_HAZARDS)}
                  with services that join:${listed(SERVICE_HAZARDS)}
  --isolated N    the number of rounds for the isolated hazards (one for every ${PROGRAMS_PER_ISOLATED_ROUND} programs, or none with --only)
  --build DIR     test the build of another clone, through its public entry points
  --jobs N        the number of worker processes, each with its own servers (one more than the cores, at most 4)
  --patience N    the seconds after which a call counts as a hang (30)
  --shrink N      the seconds for shrinking each finding (20)
  --findings N    stop after this many different findings (10)
  --json          print the report as JSON; progress goes to stderr

Exit code: 0 all checks passed, 1 a check failed or too few programs committed, 2 no verdict, 130 interrupted.`

const OPTIONS = {
  count: { type: 'string', default: '10000' },
  seed: { type: 'string', default: '1' },
  cell: { type: 'string', default: '' },
  list: { type: 'boolean' },
  only: { type: 'string' },
  isolated: { type: 'string' },
  build: { type: 'string' },
  jobs: { type: 'string', default: String(Math.min(availableParallelism() + 1, 4)) },
  patience: { type: 'string', default: '30' },
  shrink: { type: 'string', default: '20' },
  findings: { type: 'string', default: '10' },
  json: { type: 'boolean' },
  help: { type: 'boolean' },
} as const

const PROGRESS_MS = 10_000

type Flags = ReturnType<typeof parseArgs<{ options: typeof OPTIONS }>>['values']

function integer(flags: Flags, name: keyof Flags, min: number, max = 2 ** 32): number {
  const value = Number(flags[name])
  if (Number.isInteger(value) && value >= min && value <= max) return value
  throw new Error(`--${name} must be an integer from ${min} to ${max}, but it is "${flags[name]}"`)
}

function planOf(flags: Flags): Plan {
  const matching = allCellsMatching(flags.cell)
  if (matching.length === 0) throw new Error(`no cell matches "${flags.cell}"; --list prints their names`)
  const only = flags.only?.split(',') as AnyHazard[] | undefined
  const hazards = [...new Set(matching.flatMap(hazardsOf))]
  if (only?.some((hazard) => !hazards.includes(hazard))) throw new Error(`--only takes ${hazards.join(', ')}`)
  const cells = matching.filter((cell) => only?.some((hazard) => hazardsOf(cell).includes(hazard)) ?? true)
  const entry = flags.build === undefined ? OWN_ENTRY : resolve(process.env.INIT_CWD ?? '', flags.build, 'dist/exports')
  if (!existsSync(entry)) throw new Error(`${join(entry, '../..')} is not a built clone`)
  const count = integer(flags, 'count', 1)
  const usualIsolated = only === undefined ? Math.floor(count / PROGRAMS_PER_ISOLATED_ROUND) : 0
  return {
    target: { entry, patienceMs: integer(flags, 'patience', 1, 600) * 1_000 },
    cells,
    seed: integer(flags, 'seed', 0),
    count,
    isolatedRounds: flags.isolated === undefined ? usualIsolated : integer(flags, 'isolated', 0),
    only,
    shrinkMs: integer(flags, 'shrink', 0) * 1_000,
    findingsMax: integer(flags, 'findings', 1),
  }
}

function install(plan: Plan): void {
  const needs = ['mariadb', 'mysql', 'mongodb'].filter((need) => plan.cells.some(({ server }) => server === need))
  if (meetNeeds(needs).length > 0) throw new Error('a server is missing; install it, or choose others with --cell')
  if (schedule(plan).some(({ only }) => only?.includes('unclear')) && meetNeeds(['pg-native']).length > 0)
    throw new Error('the hazard "unclear" needs pg-native; install it, or leave the hazard out with --isolated 0')
  if (needs.includes('mysql')) process.env.CONCORDAT_MYSQLD = programOf('mysql')
}

function summary({ programs, outcomes, writes, drops, violations }: Report): string {
  const ends = Object.entries(outcomes).map(([outcome, count]) => `${count} ${outcome}`)
  const totals = `${writes} writes, ${drops} dropped connections, ${violations} violations`
  return `${Math.round(process.uptime())} s: ${programs} programs (${ends.join(', ')}), ${totals}`
}

async function main(): Promise<number> {
  const flags = parseArgs({ options: OPTIONS }).values
  if (flags.help || flags.list) {
    console.log(flags.help ? USAGE : allCellsMatching(flags.cell).map(cellName).join('\n'))
    return 0
  }
  const plan = planOf(flags)
  install(plan)
  const lanes = Array.from({ length: integer(flags, 'jobs', 1, 64) }, () => new Lane())
  const campaign = new Campaign(plan, (finding) => console[flags.json ? 'error' : 'log'](formatFinding(finding)))
  const interrupted = new Promise<'interrupted'>((done) => {
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => done('interrupted'))
  })
  console.error(`${plan.count} programs in ${plan.cells.length} cells, seed ${plan.seed}`)
  setInterval(() => console.error(summary(campaign.report)), PROGRESS_MS).unref()
  const end = await Promise.race([campaign.run(lanes), interrupted]).finally(() =>
    Promise.all(lanes.map((lane) => lane.close())),
  )

  const { report, commitsEnough } = campaign
  if (!commitsEnough) console.error('at most half of the transactions committed')
  const verdict = end === 'interrupted' ? end : report.violations === 0 && commitsEnough ? 'passed' : 'failed'
  const run = { verdict, seed: plan.seed, cells: plan.cells.length, seconds: Math.round(process.uptime()) }
  console.log(flags.json ? JSON.stringify({ ...run, ...report }, undefined, 2) : `${verdict} after ${summary(report)}`)
  return { passed: 0, failed: 1, interrupted: 130 }[verdict]
}

process.exitCode = await main().catch((error: Error) => {
  console.error(`programs: ${error.message}`)
  return 2
})
