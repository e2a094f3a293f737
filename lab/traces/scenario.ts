import { Prng } from '../../src/base/prng.ts'
import type { OutcomeOptions } from '../../src/client/index.ts'
import type { Call, Database } from './trace.ts'

/** What happens to one message of a replica, when that makes a call for the first time. */
export interface Fault {
  readonly at: Call
  readonly in: Database
  /** The number of messages to that database that pass first. */
  readonly skip?: number
  readonly hits: 'request' | 'reply'
  /** A lost message closes its connection. A delayed one waits for `release`. `terminated`: the server ends the session first. */
  readonly fate: 'lost' | 'delayed' | 'terminated'
  /** What happens to the replica at that moment: it loses this connection, loses the database until `release`, or dies. */
  readonly also?: 'disconnect' | 'outage' | 'crash'
}

/**
 * - `text`, `parameters`: it writes in all databases. With parameters, PostgreSQL gets the commit row together with COMMIT.
 * - `elsewhere`: it does not use the deciding database.
 * - `violates`: a constraint fails, in PostgreSQL as late as PREPARE or COMMIT.
 */
export type Work = 'text' | 'parameters' | 'elsewhere' | 'throws' | 'violates hotels' | 'violates flights'

const REPLICAS = ['application', 'first', 'second'] as const

/** An action lasts until its replica has finished, has died or waits for a delayed message. With `races`, the next one begins at once. */
export type Action = {
  readonly by: (typeof REPLICAS)[number]
  readonly faults?: readonly Fault[]
  readonly races?: boolean
} & (
  | { readonly do: 'transaction'; readonly work: Work }
  | { readonly do: 'outcome'; readonly presumeAbort: NonNullable<OutcomeOptions['presumeAbort']> }
  /**
   * - `clean up`: `keepMs` passes, and then the replica resolves.
   * - `pass watermark`: the same, after a later transaction has committed.
   * - `wait`: the replica's timers run.
   * - `disconnect`: it loses its connections to the deciding database.
   */
  | { readonly do: 'resolve' | 'clean up' | 'pass watermark' | 'wait' | 'release' | 'disconnect' | 'crash' }
)

export interface Scenario {
  readonly decideIn: 'PostgreSQL' | 'MariaDB'
  /** The first one is the transaction. */
  readonly actions: readonly Action[]
}

type Place = readonly [Call, Database]

const inBoth = (call: Call): Place[] => [
  [call, 'hotels'],
  [call, 'cars'],
]
const inTables = (...calls: readonly Call[]): Place[] => calls.map((call) => [call, 'flights'])

const VOTING = [...inBoth('prepare'), ...inTables('decide', 'decide', 'decide')]
const ENDING = [...inBoth('commit'), ...inBoth('roll back')]
const INQUIRING = inTables('read claim', 'lock', 'presume abort', 'update commit row', 'read watermark')
const RECOVERING = [...INQUIRING, ...ENDING, ...inBoth('list')]
const CLEANING = [...inBoth('list for cleanup'), ...inTables('read row', 'delete row')]

const WORKS: readonly Work[] = ['text', 'text', 'parameters', 'parameters', 'elsewhere']
const FAILING_WORKS: readonly Work[] = ['throws', 'violates hotels', 'violates flights']

/** The seed determines the scenario, but not the timing, and so not the trace. */
export function generate(seed: number): Scenario {
  const random = new Prng(seed)
  const decideIn = random.pick(['PostgreSQL', 'PostgreSQL', 'MariaDB'] as const)
  const work = random.pick(random.chance(0.9) ? WORKS : FAILING_WORKS)
  const draw = (places: readonly Place[]): Fault => drawFault(random, random.pick(places), decideIn)
  const isDeferred = work === 'parameters' && decideIn === 'PostgreSQL'
  const voting = isDeferred ? VOTING : [...VOTING, ...inTables('insert', 'insert')]
  const faults = [draw([...voting, ...voting, ...inBoth('commit'), ...inTables('write claim')])]
  while (random.chance(0.5)) faults.push(draw([...voting, ...ENDING, ...ENDING, ...INQUIRING]))
  const later = Array.from({ length: random.between(2, 6) }, () => drawAction(random, draw))
  return {
    decideIn,
    actions: [{ by: 'application', do: 'transaction', work, faults, races: random.chance(0.1) }, ...later],
  }
}

function drawAction(random: Prng, draw: (places: readonly Place[]) => Fault): Action {
  const [by, races] = [random.pick(REPLICAS), random.chance(0.3)]
  const faultsIn = (places: readonly Place[]): Fault[] => (random.chance(0.5) ? [draw(places)] : [])
  const kind = random.below(12)
  if (kind < 3) return { by, races, do: 'resolve', faults: faultsIn(RECOVERING) }
  if (kind < 6) {
    const presumeAbort = random.pick(['always', 'always', 'ifPrepared', 'never'] as const)
    return { by, races, do: 'outcome', presumeAbort, faults: faultsIn(INQUIRING) }
  }
  if (kind < 7) return { by, races, do: 'clean up', faults: faultsIn(CLEANING) }
  if (kind < 8) return { by: 'second', do: 'pass watermark' }
  if (kind < 9) return { by, races, do: 'release' }
  return { by: 'application', races, do: random.pick(['release', 'release', 'wait', 'wait', 'disconnect', 'crash']) }
}

function drawFault(random: Prng, [at, database]: Place, decideIn: Scenario['decideIn']): Fault {
  const fate = random.pick(['lost', 'lost', 'delayed', 'delayed', 'delayed', 'terminated'] as const)
  const also =
    fate !== 'terminated' && random.chance(0.6) && random.pick(['crash', 'crash', 'disconnect', 'outage'] as const)
  // MariaDB needs two or three round trips for these calls.
  const isMariadb = database === 'cars' || (database === 'flights' && decideIn === 'MariaDB')
  const skips = isMariadb && { prepare: [0, 1, 2, 2, 2], insert: [0, 1, 1, 2], decide: [0, 1, 1, 1] }[at as string]
  const skip = random.pick(skips || [0, 0, 0, 0, 1])
  return { at, in: database, skip, hits: random.pick(['request', 'reply']), fate, ...(also && { also }) }
}
