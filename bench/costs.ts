// Starts from hand-written two-phase commit with a log file, and adds one feature of Concordat in each row. All rows make the transfer of
// peers.ts with `pg`, in the same two databases. `one-database-costs` does the same for one UPDATE in one database. P1 and so on name the
// promise in docs/internals/design.md that a feature keeps. The groups of rows in costs/rows.ts run this code:
//
// - Up to the role reset: hand-written code that also sends Concordat's statements, with PREPARE and in one round trip, as the adapter does.
// - From the adapter to BEGIN: Concordat's PostgreSQL adapter, called by a hand-written commit protocol.
// - Async context and deadline: the same, with these two parts of `transaction()` around it.
// - From `transaction()` on: Concordat's client. It writes its decisions to a log file, until the rows of the three modes replace that file.
// - The last row: `byHandRow` of peers.ts. Its difference is the whole gap between a deciding database and hand-written code without recovery.
//
// Each round gives one difference between two rows. The table shows the median of those differences, so they do not add up exactly. If an
// interval includes zero, the feature costs less than the run could resolve. The timer that looks for long-running transactions can't be
// switched off, so it counts towards `transaction()` and not towards the reports.

import { BASES, type Group, type ONE_DATABASE_ROWS, type ROWS, type Row } from './costs/rows.ts'
import type * as costsLoad from './costs-load.ts'
import { openAccounts } from './lib/accounts.ts'
import { withCpu } from './lib/cpu.ts'
import { type Load, startLoad } from './lib/load.ts'
import { count, progress, type Report, report, table } from './lib/report.ts'
import { LONG_WAIT_FLAGS, type Run } from './lib/run.ts'
import { inTurns, warmUp } from './lib/samples.ts'
import { pidsOf, resolving, startFleet, startTwoPostgres } from './lib/servers.ts'
import { type Median, median } from './lib/statistics.ts'

/** The rows take turns in slices, and each round gives one difference between two rows. A longer run has more rounds, not longer ones. */
const SLICE_SECONDS = 0.2
const SLICES_MIN = 6
/** The rows also warm up in turns, because V8 discards optimized code when another row first passes through it. */
const WARM_UP_ROUNDS = 3

type Part = 'application' | 'databases' | 'coordinators'
type Slice = Readonly<Record<Part | 'perSecond', number>>

interface Way {
  readonly row: Row
  readonly title: string
  readonly load: Load<typeof costsLoad>
}

/** CPU time per transfer, and the difference from the row that this one builds on. */
interface Cost {
  readonly cpuUs: number
  readonly addedUs: Median | undefined
}

interface Line extends Readonly<Record<Part, Cost>>, Pick<Way, 'row' | 'title'> {
  readonly perSecond: number
}

/** What each feature of Concordat adds to the CPU time of a hand-written transaction. */
export async function benchCosts(run: Run, rows: typeof ROWS | typeof ONE_DATABASE_ROWS): Promise<Report> {
  progress('costs: starting the servers')
  const { callers, directory } = run
  const servers = await startTwoPostgres(run, callers, { max_connections: '500' })
  const urls = [servers[0].url(), servers[1].url()] as const
  await Promise.all(urls.map((url) => openAccounts(url, callers)))
  const fleet = 'fleet' in rows.client ? await startFleet(run, resolving(urls)) : undefined
  const ways: Way[] = []
  for (const group of Object.keys(rows) as Group[]) {
    let load: Load<typeof costsLoad> | undefined
    for (const [row, title] of Object.entries(rows[group]) as [Row, string][]) {
      const options = { group, row, urls, callers, directory, coordinators: fleet?.addresses ?? [] }
      // Clients in one process would pay for each other's background work.
      if (load === undefined || group === 'client')
        load = await startLoad<typeof costsLoad>(run, 'costs-load.ts', options, LONG_WAIT_FLAGS)
      ways.push({ row, title, load })
    }
  }
  progress('costs: warming up')
  await inTurns(ways, WARM_UP_ROUNDS, ({ row, load }) =>
    warmUp(run.warmUp / WARM_UP_ROUNDS, async (seconds) => (await load.run(row, seconds)).count),
  )
  const slices = Math.max(SLICES_MIN, Math.round(run.seconds / SLICE_SECONDS))
  progress(`costs: ${ways.length} rows, ${slices} slices each`)
  const measured = await inTurns(ways, slices, async ({ row, load }): Promise<Slice> => {
    const coordinators = row === 'fleet' ? pidsOf(fleet?.processes ?? []) : []
    const groups = { application: [load.pid], databases: pidsOf(servers), coordinators }
    const { cpuMs, count, elapsedMs } = await withCpu(groups, () => load.run(row, SLICE_SECONDS))
    const us = (part: Part): number => (cpuMs[part] / count) * 1000
    return {
      perSecond: (count / elapsedMs) * 1000,
      application: us('application'),
      databases: us('databases'),
      coordinators: us('coordinators'),
    }
  })
  return reportOf(linesOf(ways, measured))
}

function linesOf(ways: readonly Way[], measured: readonly (readonly Slice[])[]): readonly Line[] {
  return ways.map(({ row, title }, at) => {
    const slices = measured[at]!
    const base = measured[row in BASES ? ways.findIndex((way) => way.row === BASES[row]) : at - 1]
    const costOf = (part: Part): Cost => ({
      cpuUs: median(slices.map((slice) => slice[part])).value,
      addedUs: base && median(slices.map((slice, round) => slice[part] - base[round]![part])),
    })
    const perSecond = median(slices.map((slice) => slice.perSecond)).value
    return {
      row,
      title,
      perSecond,
      application: costOf('application'),
      databases: costOf('databases'),
      coordinators: costOf('coordinators'),
    }
  })
}

function reportOf(lines: readonly Line[]): Report {
  const head = ['CPU time per transaction, µs', 'application', 'difference', 'databases', 'difference', 'per second']
  const rows = lines.map(({ title, application, databases, perSecond }) => [
    title,
    ...cellsOf(application),
    ...cellsOf(databases),
    count(perSecond),
  ])
  const notes = ['Each difference is from the row above, with its 95% confidence interval.']
  const fleet = lines.find(({ row }) => row === 'fleet')
  if (fleet !== undefined) {
    notes.push(
      'The rows of the three modes have no subscriber, and are compared with the row of the reports.',
      `The three coordinators use another ${count(fleet.coordinators.cpuUs)} µs per transfer.`,
    )
  }
  return report({ lines }, table(head, rows), notes)
}

function cellsOf({ cpuUs, addedUs }: Cost): readonly string[] {
  return [
    count(cpuUs),
    addedUs === undefined ? '' : `${signed(addedUs.value)} (${signed(addedUs.low)} to ${signed(addedUs.high)})`,
  ]
}

function signed(value: number): string {
  return value.toLocaleString('en-US', { maximumFractionDigits: 0, signDisplay: 'exceptZero' })
}
