import type { Audit } from './audit.ts'
import type { DecideIn } from './companies.ts'
import { describeKills, formatCount, plural } from './format.ts'
import type { InDoubtMonitor } from './in-doubt-monitor.ts'
import { percentile, type Statistics } from './statistics.ts'

/** Why bookings were rolled back that no company refused, and how often. */
type Faults = ReadonlyMap<string, number>

/** The last line of `concordat demo --once --json`. Durations are in ms, and null without a sample. */
export interface DemoReport {
  readonly decideIn: DecideIn
  readonly committed: number
  readonly aborted: number
  readonly unknown: number
  /** Trips that were booked as a saga, and sagas that were compensated. */
  readonly inSteps: number
  readonly undone: number
  readonly leaderKills: number
  readonly clientKills: number
  /** Kills of coordinators that did not lead. */
  readonly followerKills: number
  readonly participantKills: number
  readonly databaseKills: number
  readonly etcdKills: number
  /** How often each process was killed, by name. Applications count together. */
  readonly killed: Readonly<Record<string, number>>
  /** The number of bookings in each company at the end. */
  readonly booked: Audit['booked']
  readonly atomic: boolean
  readonly moneyConserved: Audit['moneyConserved']
  readonly inDoubtAfter: number
  readonly openSagas: number
  readonly contradictions: number
  readonly inDoubtMs: { readonly p50: number | null; readonly p99: number | null; readonly max: number | null }
  readonly latencyMs: { readonly p50: number | null; readonly p99: number | null }
  /** Committed bookings per second over the whole run. */
  readonly tps: number
  /** The time from each kill of a leader to the next commit. */
  readonly unavailableMs: { readonly p50: number | null; readonly max: number | null }
  /** With a deciding database: the kills that left prepared branches, and the time from each until they had ended. */
  readonly locksFreeMs: { readonly kills: number; readonly p50: number | null; readonly max: number | null }
  readonly resources: readonly string[]
  /** With `--auditor`: the totals of both banks that it saw. */
  readonly totals?: { readonly right: number; readonly wrong: number }
}

export function makeReport(
  { decideIn, resources, seconds }: Pick<DemoReport, 'decideIn' | 'resources'> & { readonly seconds: number },
  statistics: Statistics,
  audit: Audit,
  { durationsMs: inDoubtMs, killedReplicas: { freeAfterMs } }: InDoubtMonitor,
): DemoReport {
  return {
    decideIn,
    committed: statistics.committed,
    aborted: statistics.aborted,
    unknown: statistics.unknown,
    inSteps: statistics.inSteps,
    undone: statistics.undone,
    leaderKills: statistics.kills.leader,
    clientKills: statistics.kills.application,
    followerKills: statistics.kills.coordinator,
    participantKills: statistics.kills.participant,
    databaseKills: statistics.kills.database,
    etcdKills: statistics.kills.etcd,
    killed: Object.fromEntries(statistics.killed),
    booked: audit.booked,
    atomic: audit.atomic,
    moneyConserved: audit.moneyConserved,
    inDoubtAfter: audit.inDoubtAfter,
    openSagas: audit.openSagas,
    contradictions: audit.contradictions,
    inDoubtMs: { p50: share(inDoubtMs, 0.5), p99: share(inDoubtMs, 0.99), max: share(inDoubtMs, 1) },
    latencyMs: { p50: share(statistics.latenciesMs, 0.5), p99: share(statistics.latenciesMs, 0.99) },
    tps: Math.round((statistics.committed / seconds) * 10) / 10,
    unavailableMs: { p50: share(statistics.unavailableMs, 0.5), max: share(statistics.unavailableMs, 1) },
    locksFreeMs: { kills: freeAfterMs.length, p50: share(freeAfterMs, 0.5), max: share(freeAfterMs, 1) },
    resources,
  }
}

/** True when every guarantee held, and at least one trip was booked. */
export function isGood(report: DemoReport): boolean {
  return (
    report.committed > 0 &&
    report.atomic &&
    report.moneyConserved !== false &&
    report.inDoubtAfter === 0 &&
    report.openSagas === 0 &&
    (report.totals?.wrong ?? 0) === 0 &&
    report.contradictions === 0
  )
}

function share(values: readonly number[], part: number): number | null {
  const value = percentile(values, part)
  return value === undefined ? null : Math.round(value * 10) / 10
}

interface Colors {
  green(text: string): string
  red(text: string): string
  bold(text: string): string
}

/** The human-readable report, with the verdict first. */
export function describeReport(report: DemoReport, audit: Audit, faults: Faults, colors: Colors): string {
  return [
    '',
    verdict(report, audit, colors),
    '',
    colors.bold('In the companies’ databases'),
    ...companyLines(report, audit, colors),
    '',
    colors.bold('Seen by the applications'),
    ...applicationLines(report, audit, faults),
    '',
    colors.bold('Effect of the kills'),
    ...killLines(report),
    '',
  ].join('\n')
}

function verdict(report: DemoReport, audit: Audit, colors: Colors): string {
  if (report.committed === 0) return colors.red('No trip was booked, so this run proves nothing. Run it for longer.')
  if (!isGood(report)) return colors.red('A PROMISE WAS BROKEN. Please report this run as a bug.')
  const killed = describeKills({
    leader: report.leaderKills,
    coordinator: report.followerKills,
    application: report.clientKills,
    participant: report.participantKills,
    database: report.databaseKills,
    etcd: report.etcdKills,
  })
  return [
    colors.bold(colors.green('Every promise was kept.')),
    `${plural(audit.booked.seats, 'trip')} booked; killed with kill -9 meanwhile: ${killed}.`,
    report.decideIn === 'fleet'
      ? 'Each trip is with all five companies, or with none.'
      : 'Each trip is with both companies, or with none. No coordinator ran.',
  ].join('\n')
}

function companyLines(report: DemoReport, audit: Audit, colors: Colors): readonly string[] {
  const line = (what: string, good: boolean): string =>
    `  ${what.padEnd(36)} ${good ? colors.green('yes') : colors.red('NO')}`
  const { totals } = report
  const booked = Object.entries(audit.booked).map(([what, bookings]) => `${formatCount(bookings)} ${what}`)
  return [
    `  ${booked.join(', ')}`,
    line('every booking is all or nothing', report.atomic),
    ...(report.moneyConserved === null ? [] : [line('money conserved', report.moneyConserved)]),
    ...(totals === undefined
      ? []
      : [line(`${plural(totals.right + totals.wrong, 'audit')} saw the same total`, totals.wrong === 0)]),
    line('no branch left in doubt', report.inDoubtAfter === 0),
    line('every saga whole, or undone', report.openSagas === 0),
    line('every reported outcome is true', report.contradictions === 0),
    ...audit.findings.map((finding) => `  ${colors.red('!')} ${finding}`),
  ]
}

function applicationLines(report: DemoReport, audit: Audit, faults: Faults): readonly string[] {
  const unreported = audit.booked.seats - report.committed - report.inSteps - audit.unknownCommitted
  const lines = [
    `  ${formatCount(report.committed)} committed, ${formatCount(report.aborted)} rolled back, ${formatCount(report.unknown)} unknown; ${report.tps} committed per second`,
    `  ${formatCount(report.inSteps)} more booked in steps, as sagas; ${plural(report.undone, 'saga')} compensated`,
    ...timeLine('latency of a committed booking', report.latencyMs.p50, report.latencyMs.p99, '99 %'),
  ]
  if (unreported > 0)
    lines.push(`  ${formatCount(unreported)} more committed, but the application was killed before it could report it`)
  return [...lines, ...rollbackLines(report.aborted, faults, report.decideIn)]
}

/** How many reasons for a rollback get a line of their own. */
const FAULTS_NAMED = 3

/** Why bookings were rolled back. The numbers add up to `aborted`. Exported for its test. */
export function rollbackLines(aborted: number, faults: Faults, decideIn: DecideIn): readonly string[] {
  const sumOf = (reasons: readonly [string, number][]): number => reasons.reduce((sum, [, times]) => sum + times, 0)
  const sorted = [...faults].sort((a, b) => b[1] - a[1])
  const reasons: readonly [string, number][] = [
    [`a seat or room was taken${decideIn === 'fleet' ? ', or the money was not enough' : ''}`, aborted - sumOf(sorted)],
    ...sorted.slice(0, FAULTS_NAMED),
    ['other reasons', sumOf(sorted.slice(FAULTS_NAMED))],
  ]
  return reasons
    .filter(([, times]) => times > 0)
    .map(([reason, times]) => `  rolled back ${times === 1 ? 'once' : `${formatCount(times)} times`}: ${reason}`)
}

function killLines({ decideIn, clientKills, locksFreeMs, unavailableMs, inDoubtMs }: DemoReport): readonly string[] {
  if (decideIn === 'database') {
    return [
      `  ${formatCount(locksFreeMs.kills)} of ${plural(clientKills, 'kill')} left prepared branches for other applications to end`,
      ...timeLine('from such a kill until its locks were free', locksFreeMs.p50, locksFreeMs.max, 'longest'),
    ]
  }
  return [
    ...timeLine("from a leader's death to the next commit", unavailableMs.p50, unavailableMs.max, 'longest'),
    ...timeLine('time until a branch in doubt was settled', inDoubtMs.p50, inDoubtMs.max, 'longest'),
  ]
}

/** Nothing without a sample. */
function timeLine(what: string, median: number | null, other: number | null, otherName: string): readonly string[] {
  if (median === null || other === null) return []
  return [`  ${what}: median ${Math.round(median)} ms, ${otherName} ${Math.round(other)} ms`]
}
