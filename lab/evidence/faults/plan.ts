import { Prng } from '../../../src/base/index.ts'
import type { CommitStep } from '../system/commit-reader.ts'
import { SERVICES, type ServiceName } from '../workloads/checkout-model.ts'

export const FAULTS = {
  kill: 'kill -9 application',
  pause: 'pause application',
  partition: 'partition application',
  'crash-postgres': 'kill -9 PostgreSQL',
  'crash-mariadb': 'kill -9 MariaDB',
  'kill-service': 'kill -9 service',
  'crash-database': 'kill -9 database',
  'kill-leader': 'kill -9 leader',
  'pause-leader': 'pause leader',
  'partition-leader': 'partition leader',
  'kill-all': 'kill -9 everything',
} as const

export type FaultKind = keyof typeof FAULTS

/** A statement of an application that starts a fault. The commit is a small part of the time, and random moments would mostly miss it. */
export interface Moment {
  readonly statement: CommitStep | undefined
  /** With a service, any replica of it sends the statement to its database. */
  readonly to: 'PostgreSQL' | 'MariaDB' | ServiceName
}

export interface PlannedFault {
  readonly kind: FaultKind
  readonly moment: Moment
  /** The application that sends the statement. It is also the victim of faults in applications. */
  readonly slot: number
  /** A server is hit this much later, so that it has sometimes carried the statement out. */
  readonly lagMs: number
  readonly durationMs: number
  readonly holds: 'both' | 'replies'
  readonly end: 'deliver' | 'reset'
  /** The time without faults that follows. */
  readonly calmMs: number
}

export interface FaultPlan {
  readonly seed: number
  /** The first faults are one of each of these kinds. */
  readonly required: readonly FaultKind[]
  /** Later rounds have these too. */
  readonly extra: readonly FaultKind[]
  readonly applications: number
  /** Short runs have short faults. */
  readonly plannedMs: number
  readonly hasServices?: boolean
}

const MOMENTS: readonly Moment[] = [
  { statement: 'COMMIT', to: 'PostgreSQL' },
  { statement: 'PREPARE', to: 'MariaDB' },
  { statement: 'COMMIT', to: 'MariaDB' },
  { statement: undefined, to: 'PostgreSQL' },
]
const SERVICE_MOMENTS: readonly Moment[] = [
  ...SERVICES.flatMap((to) => (['PREPARE', 'COMMIT'] as const).map((statement) => ({ statement, to }))),
  { statement: 'COMMIT', to: 'PostgreSQL' },
  { statement: 'COMMIT', to: 'PostgreSQL' },
]
const PARTITIONS = [
  { holds: 'replies', end: 'reset' },
  { holds: 'both', end: 'deliver' },
  { holds: 'both', end: 'reset' },
  { holds: 'replies', end: 'deliver' },
] as const
const SHORT_MS = 1_000
/** Beyond the wait for a decision and the inquiry after it, within a transaction's timeout, and beyond that. */
const STALLS_MS = [11_000, SHORT_MS, 4_000]

/** The endless faults of a run. The same plan gives the same faults. */
export function* plannedFaults({
  seed,
  required,
  extra,
  applications,
  plannedMs,
  hasServices,
}: FaultPlan): Generator<PlannedFault, void> {
  const prng = new Prng(seed)
  const counts = new Map<FaultKind, number>()
  for (let kinds = required; kinds.length > 0; kinds = shuffled([...required, ...extra], prng)) {
    for (const kind of kinds) {
      const count = counts.get(kind) ?? 0
      counts.set(kind, count + 1)
      // The first fault of a kind takes the first choices, which are the hardest, so that even the smallest run has them.
      const choose = <T>(choices: readonly T[]): T => (count === 0 ? choices[0]! : prng.pick(choices))
      const stallMs = Math.min(STALLS_MS[count % STALLS_MS.length]!, Math.max(SHORT_MS, plannedMs / 8))
      yield {
        kind,
        // When an application sends COMMIT, the leader has done its part.
        moment: choose(hasServices ? SERVICE_MOMENTS : kind.endsWith('leader') ? MOMENTS.slice(1) : MOMENTS),
        slot: prng.below(applications),
        lagMs: prng.below(4),
        durationMs: /pause|partition/.test(kind)
          ? stallMs + prng.below(300)
          : prng.between(100, hasServices ? 300 : 800),
        ...choose(PARTITIONS),
        calmMs: Math.min(prng.between(200, 1_500), plannedMs / 20),
      }
    }
  }
}

function shuffled<T>(items: readonly T[], prng: Prng): T[] {
  const left = [...items]
  return items.map(() => left.splice(prng.below(left.length), 1)[0]!)
}
