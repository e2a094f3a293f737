import type { FaultKind } from './faults/plan.ts'
import type { Variant } from './journal.ts'
import type { CheckName } from './workloads/checks.ts'
import { BANK, CHECKOUTS, EXACTLY_ONCE, LIST_APPEND, type Workload } from './workloads/workloads.ts'

export const PROGRAMS = ['bank', 'bank-by-hand', 'list-append', 'exactly-once', 'checkout', 'checkout-service'] as const
export type ProgramName = (typeof PROGRAMS)[number]

export interface Scenario {
  /** The name on the command line and of its files. */
  readonly name: string
  readonly title: string
  readonly description: string
  readonly workload: Workload
  readonly program: ProgramName
  readonly hasFleet?: boolean
  /** Such a run has four databases, and lasts for a number of kills instead of a time. */
  readonly hasServices?: boolean
  /** A run that has not injected each of these is inconclusive. */
  readonly faults: readonly FaultKind[]
  /** A control is wrong on purpose, to show that the checkers notice. */
  readonly control?: { readonly variant: Variant; readonly mustFail: readonly CheckName[] }
}

const COMMON: readonly FaultKind[] = ['kill', 'pause', 'partition', 'crash-postgres', 'crash-mariadb']

export const RUNS: readonly Scenario[] = [
  {
    name: 'bank',
    title: 'Bank, deciding database',
    description:
      'Each transfer changes one of 100 accounts in PostgreSQL and one of 100 in MariaDB, and adds an entry to both. PostgreSQL decides, and the replicas recover each other’s transactions. One callback in ten throws after its writes. When a fault hits a replica, another one at once asks `outcome()` about the interrupted transactions.',
    workload: BANK,
    program: 'bank',
    faults: COMMON,
  },
  {
    name: 'bank-fleet',
    title: 'Bank, fleet',
    description:
      'The same transfers, decided by three coordinators that run the installed `concordat serve`. Both databases prepare. The leader is also killed, paused, and cut off from its followers while applications and databases can still reach it.',
    workload: BANK,
    program: 'bank',
    hasFleet: true,
    faults: [...COMMON, 'kill-leader', 'pause-leader', 'partition-leader'],
  },
  {
    name: 'list-append',
    title: 'List-append, deciding database',
    description:
      'Transactions at the level `globally serializable` read lists and append unique numbers to them. Even keys are in PostgreSQL and odd keys in MariaDB, and few are in use at a time, so that transactions conflict. Each read reveals the order of earlier appends. The checker derives the dependencies from that and from real time, and searches them for cycles, by the method of Elle.',
    workload: LIST_APPEND,
    program: 'list-append',
    faults: COMMON,
  },
  {
    name: 'exactly-once',
    title: 'Exactly once, deciding database',
    description:
      'All replicas submit the same requests with the same idempotency keys, repeat them after errors, and repeat old ones at random. An execution writes a row in each database and sends a message through the outbox in PostgreSQL; one in ten then throws. The publisher hands the messages to a consumer with an inbox in MariaDB, and every fourth batch twice. No broker is involved.',
    workload: EXACTLY_ONCE,
    program: 'exactly-once',
    faults: COMMON,
  },
  {
    name: 'services',
    title: 'Checkouts over three services, deciding database',
    description:
      'Each checkout has an idempotency key, writes to the deciding PostgreSQL database, and calls `stock` on MariaDB and `payments` on PostgreSQL, which calls `ledger` on MySQL, or on MariaDB if MySQL is not installed. One in ten first makes an optional call that fails after the ledger has prepared, and one in ten throws at the end. Each service has two replicas behind a round-robin proxy, which repeats requests and drops responses. At the end, every request without a result is repeated until it succeeds.',
    workload: CHECKOUTS,
    program: 'checkout',
    hasServices: true,
    faults: ['kill', 'kill-service', 'crash-database'],
  },
]

export const CONTROLS: readonly Scenario[] = [
  {
    name: 'control-plain-commits',
    title: 'Bank with plain commits',
    description:
      'The transfers use the drivers alone, and commit PostgreSQL and then MariaDB. Every error counts as an abort, and so does every question about an outcome.',
    workload: BANK,
    program: 'bank-by-hand',
    faults: ['kill', 'partition'],
    control: { variant: 'plain commits', mustFail: ['atomic', 'balanced', 'aborted', 'outcomes'] },
  },
  {
    name: 'control-no-recovery',
    title: 'Bank with two-phase commit, but no recovery',
    description:
      'The transfers use the drivers alone, prepare both databases, return, and then commit both. Nothing finishes the branches of a killed process, so the harness does not wait for that.',
    workload: BANK,
    program: 'bank-by-hand',
    faults: ['kill'],
    control: { variant: 'no recovery', mustFail: ['durable', 'recovered'] },
  },
  {
    name: 'control-no-isolation',
    title: 'List-append without the isolation level',
    description:
      'The transactions use Concordat, but each database isolates them at its own default level. No fault is needed.',
    workload: LIST_APPEND,
    program: 'list-append',
    faults: [],
    control: { variant: 'no isolation level', mustFail: ['serializable'] },
  },
  {
    name: 'control-no-key',
    title: 'Exactly once without keys, outbox and inbox',
    description:
      'The requests use Concordat’s transactions, but no key. Messages wait in memory instead of the outbox, and the consumer has no inbox.',
    workload: EXACTLY_ONCE,
    program: 'exactly-once',
    faults: ['kill'],
    control: { variant: 'no key', mustFail: ['once', 'result', 'delivered', 'deduplicated', 'withheld'] },
  },
  {
    name: 'control-plain-calls',
    title: 'Checkouts with plain calls',
    description:
      'The checkouts have their keys, but call the services without a ticket, so each call commits by itself.',
    workload: CHECKOUTS,
    program: 'checkout',
    hasServices: true,
    faults: ['kill'],
    control: { variant: 'plain calls', mustFail: ['checkouts'] },
  },
]

/** The controls that cover the checkers of these runs. */
export function controlsFor(runs: readonly Scenario[]): Scenario[] {
  const used = new Set<CheckName>(['recovered', ...runs.flatMap(({ workload }) => workload.checks)])
  return CONTROLS.filter(({ control }) => control?.mustFail.some((name) => used.has(name)))
}
