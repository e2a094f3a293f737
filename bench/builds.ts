import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import type { Mode } from './builds-load.ts'
import { compareBuilds } from './lib/compare-builds.ts'
import { describeActivity, describeMachine, watchStealTime } from './lib/machine.ts'
import { writeSection } from './lib/page.ts'
import { count, interval, progress, table } from './lib/report.ts'
import { inRun, type Run } from './lib/run.ts'
import { buildEdited } from './optimizations/edited-build.ts'
import { OPTIMIZATIONS } from './optimizations/optimizations.ts'

const HELP = `Compares the transfer rates of built clones, in interleaved rounds on the same servers.

  npm run bench:builds -- [BUILD …] [--modes deciding,embedded,fleet] [--callers 1,8,32] [--seconds 150]
                          [--processes 2] [--warm-up 30000] [--mariadb]
  npm run bench:builds -- --without all|ID,… [--write] [--seconds 150] [--processes 2] [--warm-up 30000]

BUILD is PATH[,node=PROGRAM][,VARIABLE=VALUE …]. The path "previous" is the previous release. Default: previous and this clone.
Ratios are medians over the rounds, relative to the first build, with 95% intervals. Two processes of one build can differ by several
percent, so each build has --processes of them, and each makes --warm-up transactions first. --seconds is the total measuring time, so
filters narrow the intervals. The fleet runs this clone.
Transfers go from one PostgreSQL server to another, or with --mariadb to a MariaDB server.
The further mode "single" measures a transaction with one statement in one database, and "orm" adds five long queries to it.
The variable DRIVER=postgres selects postgres.js instead of pg.

--without compares this clone with builds that each lack one optimization. --write then updates the table in docs/reference/benchmarks.md.
The ids are ${OPTIMIZATIONS.map(({ id }) => id).join(', ')}.`

const MODES: readonly Mode[] = ['deciding', 'embedded', 'fleet']

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    modes: { type: 'string', default: MODES.join() },
    callers: { type: 'string', default: '1,8,32' },
    seconds: { type: 'string', default: '150' },
    processes: { type: 'string', default: '2' },
    'warm-up': { type: 'string', default: '30000' },
    mariadb: { type: 'boolean', default: false },
    without: { type: 'string' },
    write: { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
})
const modes = values.modes.split(',') as Mode[]
const levels = values.callers.split(',').map(Number)
const [processes, warmUpCount] = [Number(values.processes), Number(values['warm-up'])]
const areCounts = [...levels, Number(values.seconds), processes, warmUpCount].every(
  (each) => Number.isInteger(each) && each > 0,
)
const ids = values.without?.split(',') ?? []
const removed = OPTIMIZATIONS.filter(({ id }) => values.without === 'all' || ids.includes(id))
const areIds = values.without === 'all' || (removed.length === ids.length && !values.write)
if (
  values.help ||
  !areCounts ||
  !areIds ||
  !modes.every((mode) => mode === 'single' || mode === 'orm' || MODES.includes(mode))
) {
  console.error(HELP)
  process.exit(values.help ? 0 : 2)
}
const effort = { processes, warmUpCount }

async function compareGiven(run: Run): Promise<string> {
  const builds = positionals.length > 0 ? positionals : ['previous', '.']
  const seconds = run.seconds / modes.length / builds.length
  const credited = values.mariadb ? 'mariadb' : 'postgres'
  const results = await compareBuilds(run, { ...effort, builds, modes, levels, seconds, credited })
  const rows = results.map(({ mode, callers, build, perSecond, ratio }) => [
    mode,
    String(callers),
    builds[build]!,
    count(perSecond),
    build === 0 ? '' : interval(ratio),
  ])
  return table(['mode', 'callers', 'build', 'per second', 'ratio'], rows)
}

async function compareWithout(run: Run): Promise<string> {
  const scenarios = new Set(removed.map(({ scenario }) => scenario))
  const seconds = run.seconds / (removed.length + scenarios.size)
  const whole = await buildEdited(run.directory, [])
  const rows: string[][] = []
  for (const scenario of scenarios) {
    const { mode, callers, credited, driver } = scenario
    const group = removed.filter((each) => each.scenario === scenario)
    const paths = [whole]
    for (const { edits } of group) paths.push(await buildEdited(run.directory, edits))
    const builds = paths.map((path) => `${path},DRIVER=${driver}`)
    const comparison = { ...effort, builds, modes: [mode], levels: [callers], seconds, credited }
    const [, ...results] = await inRun(run, (part) => compareBuilds(part, comparison))
    for (const [index, { ratio }] of results.entries()) {
      const [value, low, high] = [ratio.value, ratio.low, ratio.high].map((each) => each.toFixed(2))
      rows.push([group[index]!.title, `${value} (${low}–${high})`, scenario.title])
      progress(`without ${group[index]!.id}: ${interval(ratio)}`)
    }
  }
  return table(['Optimization', 'Throughput without it', 'Measured with'], rows)
}

const activity = values.write ? await describeActivity() : ''
const directory = mkdtempSync(join(tmpdir(), 'concordat-builds-'))
const unused = {
  transactions: 0,
  kills: 0,
  tenants: 0,
  replicas: 0,
  warmUp: 0,
  callers: 0,
  only: undefined,
  node: undefined,
  profile: undefined,
}
await inRun({ ...unused, directory, seconds: Number(values.seconds) }, async (run) => {
  run.defer(() => rmSync(directory, { recursive: true, force: true }))
  const [{ brief }, stealTime] = [describeMachine(directory), watchStealTime()]
  const result = await (removed.length > 0 ? compareWithout(run) : compareGiven(run))
  console.log(result)
  const command = `npm run bench:builds -- ${process.argv
    .slice(2)
    .filter((word) => word !== '--write')
    .join(' ')}`
  if (values.write)
    writeSection(
      'optimizations',
      command,
      `${brief}, ${activity}${stealTime()}, ${new Date().toISOString().slice(0, 10)}`,
      result,
    )
})
