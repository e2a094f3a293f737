import type { DecisionsJob } from './decisions-load.ts'
import { CLUSTER, Coordinators } from './lib/coordinators.ts'
import { measureDisk } from './lib/disk.ts'
import { Etcd } from './lib/etcd.ts'
import { count, ms, progress, type Report, type Run, table, times } from './lib/report.ts'
import type { Rate } from './lib/samples.ts'
import { COMPILE_SECONDS, Worker } from './lib/worker.ts'

export const RECORD_BYTES = 256
const CALLERS = [1, 16, 64, 256]
const WARM_UP_SECONDS = 1
/** Each figure is that of the median slice. */
const SLICES = 5
/** How many times as many decisions as etcd's writes, by the number of callers. */
const GOALS: Readonly<Record<number, number>> = { 1: 1.3, 64: 6, 256: 8 }

/** One line: ours and etcd's under so many callers, measured in turns. */
interface Line {
  readonly ours: Rate
  readonly etcd: Rate | undefined
}

/** How many decisions a second three coordinators make durable, and how long one takes; etcd and the bare disk beside it. */
export function benchDecisions(run: Run): Promise<Report> {
  return benchMembers(run, 3)
}

/** The same with five coordinators and five members of etcd. */
export function benchFive(run: Run): Promise<Report> {
  return benchMembers(run, 5)
}

async function benchMembers(run: Run, members: number): Promise<Report> {
  progress(`decisions: starting ${members} coordinators and, if it is there, etcd`)
  const etcd = await Etcd.start(run.directory, members)
  const coordinators = await Coordinators.start(run.directory, run.profile, { members })
  const load = new Worker<DecisionsJob, Rate>('decisions-load.ts', run.profile)
  try {
    await load.run({ kind: 'connect', cluster: CLUSTER, addresses: coordinators.addresses, recordBytes: RECORD_BYTES })
    await load.run({ kind: 'run', callers: 8, seconds: 2 * COMPILE_SECONDS })
    const before = await measureDisk(run.directory, run.seconds / 2)
    const lines: Line[] = []
    // Ours and etcd's in turn: what else the machine does meanwhile is shared fairly.
    for (const callers of CALLERS) lines.push(await measure(callers, run.seconds, load, etcd))
    const after = await measureDisk(run.directory, run.seconds / 2)
    return report([before, after], lines, typeof etcd === 'string' ? etcd : undefined, members === 3)
  } finally {
    await load.stop()
    await coordinators.stop()
    if (typeof etcd !== 'string') await etcd.stop()
  }
}

async function measure(
  callers: number,
  seconds: number,
  load: Worker<DecisionsJob, Rate>,
  etcd: Etcd | string,
): Promise<Line> {
  progress(`decisions: ${callers} callers`)
  await load.run({ kind: 'run', callers, seconds: WARM_UP_SECONDS })
  const [ours, theirs]: [Rate[], Rate[]] = [[], []]
  for (let slice = 0; slice < SLICES; slice++) {
    ours.push(await load.run({ kind: 'run', callers, seconds: seconds / SLICES }))
    if (typeof etcd !== 'string') theirs.push(await etcd.run(callers, seconds / SLICES, RECORD_BYTES))
  }
  return { ours: medianOf(ours)!, etcd: medianOf(theirs) }
}

function medianOf(slices: readonly Rate[]): Rate | undefined {
  return slices.toSorted((a, b) => a.perSecond - b.perSecond)[Math.floor(slices.length / 2)]
}

function report(disk: readonly Rate[], lines: readonly Line[], skipped: string | undefined, hasMarks: boolean): Report {
  const head = [
    'callers',
    'per second',
    'p50',
    'p99',
    'etcd per second',
    'etcd p50',
    'etcd p99',
    'per second against etcd',
  ]
  const rows = lines.map(({ ours, etcd }) => [
    String(ours.callers),
    ...cells(ours),
    ...(etcd === undefined ? ['–', '–', '–', '–'] : [...cells(etcd), times(ours.perSecond / etcd.perSecond)]),
  ])
  const floor = disk.map((rate) => `${count(rate.perSecond)} per second, p50 ${ms(rate.p50Ms)}`).join('; after ')
  const notes = [
    `Floor, one durable 4 KiB write after the other: before ${floor}.`,
    ...(skipped !== undefined ? [`etcd: ${skipped}.`] : hasMarks ? marks(lines) : []),
  ]
  return {
    text: `${table(head, rows)}\n\n${notes.map((note) => `- ${note}`).join('\n')}`,
    figures: { recordBytes: RECORD_BYTES, disk, lines, etcdSkipped: skipped },
  }
}

function cells({ perSecond, p50Ms, p99Ms }: Rate): readonly string[] {
  return [count(perSecond), ms(p50Ms), ms(p99Ms)]
}

function marks(lines: readonly Line[]): readonly string[] {
  return lines.flatMap(({ ours, etcd }) => {
    const goal = GOALS[ours.callers]
    if (etcd === undefined || goal === undefined) return []
    const callers = ours.callers === 1 ? 'one caller' : `${ours.callers} callers`
    return [`Goal: at least ${goal} × etcd with ${callers}: ${reached(ours.perSecond >= goal * etcd.perSecond)}.`]
  })
}

/** How a mark is reported. */
export function reached(isReached: boolean): string {
  return isReached ? 'reached' : '**missed**'
}
