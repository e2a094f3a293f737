import { createHash } from 'node:crypto'
import { Prng } from '../../src/base/prng.ts'
import { CallbackGenerator } from './callbacks/generate.ts'
import { isCallbackHazard, isRequestHazard } from './callbacks/operations.ts'
import { type Cell, cellName, hasOriginalPool, type OrmName, type Stack } from './matrix.ts'
import type {
  Body,
  Effect,
  Fault,
  Frame,
  Hazard,
  Nested,
  Operation,
  Program,
  Round,
  Route,
  Setup,
  Side,
  Via,
} from './program.ts'
import {
  CALL_STYLES,
  DETACHED_CHANGES,
  HAZARDS,
  HELPER_STYLES,
  MEMORIES,
  OVERLAP_FORMS,
  SIDES,
  SOLE_HAZARDS,
  STORED_FORMS,
  UNSENT_FORMS,
  WRAPPED_STYLES,
  withoutSql,
} from './program.ts'
import { isScenarioHazard, SCENARIO_HAZARDS, SCENARIOS, type Scenario, SIDE } from './scenarios/operations.ts'
import { sessionStatesOf } from './session-states.ts'
import { drawSql, RESTRICT } from './spellings.ts'

/** Narrows what is generated. */
export interface Focus {
  /** Gives most programs one of these hazards. Default: a third of them have any. */
  readonly only?: readonly Hazard[] | undefined
}

const PLAIN_PG: Stack = { server: 'postgres', driver: 'pg', orm: 'no-orm' }
const VIAS: readonly Via[] = ['orm', 'orm', 'orm', 'pool', 'enlisted', 'borrowed']
const DRIVER_VIAS: readonly Via[] = ['pool', 'enlisted', 'enlisted', 'borrowed', 'borrowed']
const DEPTH_MAX = 3
/** The statements of a slow nested transaction. An idle one would be given five seconds. */
const SLEEP_SECONDS = [[0.5], [5.5], [2, 2, 2]]
/** Concordat knows which code owns a savepoint of these. */
const SAVEPOINT_ORMS: readonly OrmName[] = ['typeorm', 'sequelize', 'mikro-orm']
const PROXY_HAZARDS: readonly Hazard[] = ['network', 'lookup', 'cut-trigger']
const MONGODB_HAZARDS: readonly Hazard[] = [
  'failure',
  'forgotten',
  'original',
  'around',
  'straggler',
  'inner',
  'entity',
  'update',
  'inquiry',
]

/** These are generated only if `Focus.only` names them, so a campaign gives each short rounds of its own. */
export const ISOLATED_HAZARDS: readonly Hazard[] = [
  // It needs an application that has not run a transaction yet.
  'idle',
  // Concordat waits only two seconds for the end of the stream, which a busy machine may exceed.
  'unread',
  // Each of these takes seconds.
  'self-wait',
  'fan-out',
  'slow',
  'lookup',
  // Each round would have to start a store, a runner of sagas or a publisher.
  'key-value',
  'saga',
  'step',
  'publish',
  // It needs another database, in which every branch takes a slower path.
  'at-once',
  // They patch a library for the whole process, replace connections, or start another application.
  ...SCENARIO_HAZARDS,
]
export const MIXED_HAZARDS = HAZARDS.filter((hazard) => !ISOLATED_HAZARDS.includes(hazard))

/** The same arguments give the same round, and a larger `count` only appends programs. */
export function generateRound(cell: Cell, seed: number, count: number, { only }: Focus = {}): Round {
  const random = new Prng(
    createHash('sha1')
      .update(`${cellName(cell)} ${seed}`)
      .digest()
      .readUIntBE(0, 6),
  )
  const drawnProxy = random.chance(0.25)
  const isCold = only?.includes('idle') === true
  const hasSql = cell.server !== 'mongodb'
  const setup: Setup = {
    cell,
    stacks: { a: cell, b: hasSql ? random.pick([cell, PLAIN_PG]) : PLAIN_PG },
    decideIn: hasSql ? random.pick(SIDES) : 'a',
    poolSize: random.pick([3, 6]),
    hasProxy: hasSql && (isCold || (only?.some((each) => PROXY_HAZARDS.includes(each)) ?? drawnProxy)),
    isCold,
    hasStore: cell.mode === 'fleet' && only?.includes('key-value') === true,
    hasEagerTable: cell.server === 'postgres' && only?.includes('at-once') === true,
    hasNeighbor: cell.driver === 'pg' && only?.includes('shared-outbox') === true,
  }
  const hazards = (only ?? MIXED_HAZARDS).filter((hazard) => isPossible(hazard, setup, 'a'))
  const chance = only === undefined ? 0.33 : only.every(isScenarioHazard) ? 1 : 0.9
  const programs = Array.from({ length: count }, (_, index) => {
    const hasHazard = hazards.length > 0 && random.chance(chance)
    const drawn = hasHazard ? [random.pick(hazards), ...(random.chance(0.15) ? [random.pick(hazards)] : [])] : []
    if (setup.hasProxy && random.chance(0.1)) drawn.push('network')
    const program = new ProgramGenerator(random, setup, [...new Set(drawn)], seed + index).program()
    return hasSql ? program : { ...program, body: withoutSql(program.body, 'a') }
  })
  return { seed, setup, programs }
}

function isPossible(hazard: Hazard, { cell, stacks, hasProxy, hasStore, hasEagerTable }: Setup, side: Side): boolean {
  const { server, driver, orm } = stacks[side]
  if (isScenarioHazard(hazard)) return side === SIDE && !hasProxy && SCENARIOS[hazard].isPossible(cell)
  if (server === 'mongodb' && !MONGODB_HAZARDS.includes(hazard)) return false
  switch (hazard) {
    case 'network':
    case 'idle':
      return hasProxy
    case 'original':
      return hasOriginalPool(orm)
    case 'release':
      return hasOriginalPool(orm) && driver !== 'postgres-js'
    case 'cursor-callback':
      return driver === 'postgres-js'
    case 'late-handle':
      return driver === 'postgres-js' || orm === 'prisma' || orm === 'typeorm'
    case 'premade':
      return driver === 'postgres-js' || orm === 'prisma'
    case 'unsent':
    case 'sibling':
      return driver === 'postgres-js'
    case 'close-callback':
      return driver === 'pg'
    case 'non-transactional':
    case 'trigger':
    case 'procedure':
    case 'expanded':
    case 'left-stream':
    case 'pool-end':
      return server !== 'postgres'
    // Only the server's reply reveals these, and the proxy might drop it.
    case 'opaque':
    case 'misread':
      return server === 'postgres' && !hasProxy
    case 'unread':
      return server !== 'postgres' && !hasProxy
    // A dropped connection in the application's own transaction would test the driver, not Concordat.
    case 'abandoned':
    case 'around':
    case 'crowded':
      return !hasProxy
    // A write that follows the commit is expected to succeed.
    case 'hook':
    case 'step':
    case 'publish':
      return !hasProxy
    case 'resave':
      return orm === 'sequelize' || orm === 'mikro-orm'
    case 'loose-send':
      return !hasProxy
    case 'entity':
      // With only the client, and without internals, Concordat cannot see an assignment to a document of Mongoose.
      if (server === 'mongodb') return driver === 'mongoose-driver' && (orm === 'mongoose' || cell.internals === 'on')
      return orm === 'sequelize' || orm === 'mikro-orm'
    case 'unflushed':
      return orm === 'mikro-orm'
    case 'remembered':
      return orm === 'mikro-orm' || orm === 'typeorm'
    case 'unmarked':
      return orm === 'sequelize'
    // MySQL deletes the earlier savepoint of the same name.
    case 'shadowed':
      return server === 'postgres'
    case 'lookup':
    case 'cut-trigger':
      return server !== 'postgres' && hasProxy
    case 'infile':
    case 'namesake':
      return server !== 'postgres'
    case 'detached':
      return orm === 'mikro-orm'
    case 'missing':
      return orm === 'prisma'
    case 'update':
      return ['mikro-orm', 'typeorm', 'mongoose'].includes(orm)
    case 'runner':
      return orm === 'typeorm'
    case 'race':
      return orm === 'sequelize'
    case 'key-value':
      return hasStore
    case 'eager':
      return server === 'postgres' && side === 'a' && !hasProxy
    case 'at-once':
      return hasEagerTable && side === 'a' && !hasProxy
    case 'dblink':
      return server === 'postgres' && side === 'a'
    case 'foreign':
      return server === 'postgres' && side === 'a' && !hasEagerTable
    case 'doomed':
      return server === 'postgres'
    default:
      return true
  }
}

function isRequest(hazard: Hazard | undefined): boolean {
  return isScenarioHazard(hazard) ? SCENARIOS[hazard].isRequest : isRequestHazard(hazard)
}

/** Where an operation stands. */
interface Place {
  readonly depth: number
  /** The databases that it may use. Nothing waits for `a` while it occupies `b`, so no program deadlocks by itself. */
  readonly sides: readonly Side[]
  readonly isNested: boolean
}

const TOP: Place = { depth: 0, sides: SIDES, isNested: false }

class ProgramGenerator {
  readonly #random: Prng
  readonly #setup: Setup
  readonly #hazards: readonly Hazard[]
  readonly #turn: number

  /** @param turn selects the form of a scenario, so that a short round has them all */
  constructor(random: Prng, setup: Setup, hazards: readonly Hazard[], turn: number) {
    this.#turn = turn
    this.#random = random
    this.#setup = setup
    const sole = hazards.find((hazard) => SOLE_HAZARDS.includes(hazard))
    this.#hazards = sole === undefined ? hazards : [sole]
  }

  program(): Program {
    const [random, hazards] = [this.#random, this.#hazards]
    const frame = this.#frame()
    if (frame.kind === 'request') return { hazards, frame, attempts: 1, fault: undefined, body: this.#request() }
    const body = this.#some(1, 3, () => this.#ordinary(TOP))
    for (const hazard of hazards) body.splice(random.between(0, body.length), 0, ...this.#hazardous(hazard, frame))
    if (!hazards.includes('eager') && random.chance(hazards.length > 0 ? 0.3 : 0.05))
      body.push({ kind: random.pick(['throw', 'throw', 'abort', 'retry']) })
    const attempts = body.some(({ kind }) => kind === 'retry') || random.chance(0.3) ? 2 : 1
    return { hazards, frame, attempts, fault: this.#fault(), body }
  }

  #frame(): Frame {
    const random = this.#random
    const [hazard] = this.#hazards
    const side = random.pick(SIDES)
    if (isRequest(hazard)) return { kind: 'request' }
    if (hazard === 'around') return { kind: hazard, side, end: random.pick(['commit', 'throw']) }
    if (hazard === 'premade' && random.chance(0.3)) return { kind: 'outside' }
    if (hazard === 'crowded') return { kind: hazard, side }
    if (hazard === 'abandoned') {
      const by = this.#setup.stacks[side].server === 'postgres' ? 'begin' : random.pick(['begin', 'set autocommit = 0'])
      const sessions = random.chance(0.25) ? 'all' : 'one'
      const saga = side === 'a' ? (['saga'] as const) : []
      return { kind: hazard, side, by, sessions, nextUser: random.pick(['transaction', 'list', 'send', ...saga]) }
    }
    return { kind: hazard === 'loose-send' || (hazard === undefined && random.chance(0.1)) ? 'request' : 'transaction' }
  }

  #fault(): Fault | undefined {
    if (this.#hazards.includes('idle')) return { kind: 'drop-idle', side: this.#random.pick(SIDES), after: 0 }
    const isCut = this.#hazards.includes('cut-trigger')
    if (!isCut && !this.#hazards.includes('network')) return undefined
    const side = this.#random.pick(SIDES.filter((each) => !isCut || isPossible('cut-trigger', this.#setup, each)))
    const panic = this.#setup.stacks[side].server === 'postgres' ? (['panic-reply'] as const) : []
    const kind = this.#random.pick(['drop-request', 'drop-reply', 'delay-reply', ...panic] as const)
    return { kind, side, after: this.#random.below(7) }
  }

  #request(): Body {
    const [hazard] = this.#hazards
    if (hazard !== undefined && isRequest(hazard)) return this.#hazardous(hazard, { kind: 'request' })
    const side = this.#random.pick(SIDES)
    const isLoose = this.#hazards.includes('loose-send')
    const write = this.#write({ side, via: 'orm' })
    if (!isLoose && (this.#setup.hasProxy || this.#random.chance(0.5))) return [write]
    return [this.#nested(side, [write, { kind: 'send', side, isLoose }])]
  }

  #ordinary(place: Place): Operation {
    const random = this.#random
    if (place.depth === DEPTH_MAX || random.chance(0.68)) return this.#statement(place)
    const side = random.pick(place.sides)
    const deeper: Place = { ...place, depth: place.depth + 1 }
    const kind = random.pick([
      'nested',
      'nested',
      'nested',
      'parallel',
      'parallel',
      'cursor',
      'outside',
      'later',
    ] as const)
    switch (kind) {
      case 'nested': {
        const inside: Place = { ...deeper, sides: side === 'a' ? ['a', 'a', 'b'] : ['b'], isNested: true }
        return this.#nested(
          side,
          this.#some(1, 2, () => this.#ordinary(inside)),
        )
      }
      case 'parallel':
        // Concurrent savepoints on one handle undo each other's work without Concordat, too.
        return {
          kind,
          body: this.#some(2, 3, () => (place.isNested ? this.#statement(deeper) : this.#ordinary(deeper))),
        }
      case 'cursor': {
        const body = side === 'a' ? [this.#statement({ ...deeper, sides: ['b'] })] : []
        return { kind, side, via: random.pick(DRIVER_VIAS), hasCallback: random.chance(0.5), body }
      }
      case 'outside': {
        // The write would become part of the abandoned transaction, as it would without Concordat.
        if (this.#hazards.includes('abandoned')) return this.#statement(place)
        return { kind, body: [this.#write({ side, via: random.pick(['orm', 'pool', 'original']) })] }
      }
      case 'later':
        return { kind, body: [this.#ordinary(deeper)] }
    }
  }

  #statement({ sides }: Place): Operation {
    const route: Route = { side: this.#random.pick(sides), via: this.#random.pick(VIAS) }
    if (this.#random.chance(0.1)) return { kind: 'send', side: route.side, isLoose: false }
    return this.#random.chance(0.15) ? this.#sql(route, 'harmless') : this.#write(route)
  }

  #hazardous(hazard: Hazard, frame: Frame): Body {
    const random = this.#random
    const side = random.pick(SIDES.filter((each) => isPossible(hazard, this.#setup, each)))
    // A savepoint in plain SQL also undoes parallel writes, as it does without Concordat.
    if (['shadowed', 'savepoint', 'hook'].includes(hazard) && this.#hazards.includes('forgotten')) return []
    if (isScenarioHazard(hazard)) {
      const { forms } = SCENARIOS[hazard]
      return [{ kind: 'scenario', name: hazard, form: forms[this.#turn % forms.length] } as Scenario]
    }
    if (isCallbackHazard(hazard))
      return [new CallbackGenerator(random, this.#setup, () => this.#statement(TOP)).draw(hazard, side)]
    const route: Route = { side, via: random.pick(VIAS) }
    const direct: Route = { side, via: random.pick(DRIVER_VIAS) }
    switch (hazard) {
      case 'failure':
        return this.#surround(side, { kind: 'duplicate', ...route })
      case 'forgotten':
        return [{ kind: 'forgotten', body: this.#some(1, 2, () => this.#ordinary(TOP)) }]
      case 'beside': {
        const send: Operation = { kind: 'send', side, isLoose: false }
        const failure: Operation = { kind: 'caught', body: [{ kind: 'duplicate', side, via: 'enlisted' }] }
        const other = random.pick([send, failure, this.#write({ side, via: 'enlisted' }), this.#ordinary(TOP)])
        const inner = random.chance(0.25) ? this.#nested(side, [this.#write(route)]) : this.#write(route)
        return [{ ...this.#nested(side, [inner]), beside: [other] }]
      }
      case 'hidden':
      case 'non-transactional':
      case 'trigger':
      case 'procedure':
        return this.#surround(side, this.#sql(route, hazard))
      case 'cut-trigger':
        return this.#surround(side, this.#sql(route, 'trigger'))
      case 'opaque':
        return this.#surround(side, this.#sql(direct, hazard))
      case 'helper':
        return this.#surround(side, { kind: 'write', ...direct, style: random.pick(HELPER_STYLES) })
      case 'wrapped':
        return this.#surround(side, { kind: 'write', ...direct, style: random.pick(WRAPPED_STYLES) })
      case 'original':
        return this.#surround(side, this.#write({ side, via: 'original' }))
      case 'cursor-callback':
      case 'unended':
      case 'close-callback':
      case 'self-wait':
      case 'unflushed':
      case 'missing':
      case 'shadowed':
      case 'pool-end':
        return [{ kind: hazard, side }]
      case 'inner':
        return [{ kind: hazard, side, isConcurrent: random.chance(0.5) }]
      case 'unmarked':
        return [{ kind: hazard, side, value: random.pick(['json', 'date']), isLate: random.chance(0.5) }]
      case 'doomed': {
        const isOriginal = isPossible('original', this.#setup, side) && random.chance(0.5)
        if (isOriginal && this.#setup.stacks[side].driver === 'pg' && random.chance(0.4))
          return [{ kind: hazard, side, late: 'released' }]
        return [{ kind: hazard, side, late: isOriginal ? 'original' : 'transaction' }]
      }
      case 'saga': {
        const isLate = isPossible('doomed', this.#setup, side) && random.chance(0.5)
        return [isLate ? { kind: 'doomed', side, late: 'saga' } : { kind: hazard, side }]
      }
      case 'savepoint': {
        const isOfOrm = SAVEPOINT_ORMS.includes(this.#setup.stacks[side].orm)
        const via = isOfOrm ? 'orm' : random.pick(['enlisted', 'borrowed'] as const)
        return [{ kind: hazard, side, via, isShared: random.chance(0.5) }]
      }
      case 'late-handle':
        return [{ kind: hazard, side, isSavepoint: random.chance(0.5) }]
      case 'infile':
      case 'parser':
        return [{ kind: hazard }]
      case 'remembered': {
        const memory = this.#setup.stacks[side].orm === 'typeorm' ? 'cached' : random.pick(MEMORIES)
        return [{ kind: hazard, side, memory, failing: random.pick(['attempt', 'method', 'shared-method']) }]
      }
      case 'release': {
        const isRaw = this.#setup.stacks[side].driver === 'pg' || random.chance(0.5)
        return [
          { kind: hazard, side, isRaw },
          { kind: 'outside', body: [this.#write({ side, via: 'pool' })] },
        ]
      }
      case 'unread':
        return [this.#sql(route, 'trigger'), { kind: hazard, ...direct, isClosed: random.chance(0.5) }]
      // Parallel work would run in the other database.
      case 'namesake':
        return this.#hazards.includes('forgotten') ? [] : [{ kind: hazard, ...direct, isTemporary: random.chance(0.5) }]
      case 'shared-session': {
        const [state, { kind, bystanders }] = random.pick(Object.entries(sessionStatesOf(this.#setup.stacks[side])))
        const others = ['pool', 'borrowed', 'enlisted', ...(kind === 'id' ? (['send'] as const) : [])] as const
        const intruder = random.chance(0.7) ? random.pick(others) : 'none'
        const bystander = bystanders && random.chance(0.4) ? random.pick(Object.keys(bystanders)) : undefined
        const isPlainCall = intruder === 'send' && random.chance(0.5)
        const session = { kind: hazard, side, state, intruder, bystander, isPlainCall } as const
        return this.#hazards.includes('forgotten') ? [] : [session]
      }
      case 'expanded': {
        const body: Body = [{ kind: hazard, ...direct, part: random.pick(['table', 'assignment']) }]
        return random.chance(0.3) ? [{ kind: 'caught', body }] : body
      }
      case 'left-stream':
        return [{ kind: hazard, ...direct, head: random.pick(['', 'with unused as (select 1) ']) }]
      case 'lookup':
        return [{ kind: hazard, ...direct }]
      case 'at-once': {
        const indirect = (sql: string) => ({ kind: 'sql', ...direct, effect: 'eager', sql }) as const
        const eager = indirect('select book_eagerly(ROW)')
        if (random.chance(0.2))
          return [indirect('insert into deferred values (ROW)'), indirect('set constraints all immediate')]
        const streamed = { ...eager, isStreamed: true }
        if (random.chance(0.15))
          return [indirect('insert into unique_at_commit values (pg_backend_pid()), (pg_backend_pid())'), streamed]
        return this.#surround(side, random.chance(0.5) ? this.#sql(route, hazard) : random.pick([eager, streamed]))
      }
      case 'dblink':
        return this.#surround(side, this.#sql(route, hazard))
      // A vote that commits the write shows only if the other branch then fails.
      case 'foreign': {
        const isDoomed = isPossible('doomed', this.#setup, 'b') && random.chance(0.5)
        return [
          ...this.#surround(side, this.#sql(route, hazard)),
          ...(isDoomed ? [{ kind: 'doomed', side: 'b', late: 'transaction' } as const] : []),
        ]
      }
      case 'once': {
        const rest = random.pick(['nothing', 'elsewhere', 'late', 'late-elsewhere', 'parallel'] as const)
        return [{ kind: hazard, side: rest.endsWith('elsewhere') ? 'a' : side, rest }]
      }
      case 'method': {
        const entity = isPossible('entity', this.#setup, side) ? (['late-entity'] as const) : []
        return [{ kind: hazard, side, rest: random.pick(['nothing', 'late', 'late-joined', ...entity] as const) }]
      }
      case 'entity': {
        const isStored = this.#setup.stacks[side].orm === 'mikro-orm' && random.chance(0.5)
        return [
          { kind: hazard, side, isLate: random.chance(0.5), form: isStored ? random.pick(STORED_FORMS) : 'unsaved' },
        ]
      }
      case 'detached':
        if (random.chance(0.2)) return [{ kind: 'update', side, isSaved: true, isKept: true }, { kind: 'retry' }]
        if (random.chance(0.15)) return [{ kind: 'unnoticed', side }, { kind: 'retry' }]
        return [{ kind: hazard, side, change: random.pick(DETACHED_CHANGES) }]
      case 'overlap': {
        const form = random.pick(OVERLAP_FORMS)
        // Kysely queues the statements of a transaction itself, which hides that they are parallel.
        const isHidden = this.#setup.stacks[side].orm === 'kysely' && !['late', 'stale', 'plain'].includes(form)
        const via = isHidden || random.chance(0.3) ? 'pool' : 'orm'
        const lengths = { failsAfter: random.below(3), loopWrites: random.between(1, 6) }
        return this.#hazards.includes('forgotten') ? [] : [{ kind: hazard, side, via, form, ...lengths }]
      }
      case 'update': {
        const isSaved = !isPossible('unflushed', this.#setup, side) || random.chance(0.5)
        return [...this.#surround(side, { kind: hazard, side, isSaved }), ...this.#maybeRetry()]
      }
      case 'runner': {
        const body = this.#some(0, 3, () => this.#statement({ ...TOP, sides: [side] }))
        return [{ kind: hazard, side, fails: random.chance(0.5), body: [{ kind: 'parallel', body }] }]
      }
      case 'race':
        return this.#surround(side, { kind: hazard, side, callers: random.between(2, 4) })
      case 'fan-out':
        return [
          { kind: hazard, copies: random.between(1_010, 1_200), body: [this.#nested(side, [this.#write(route)])] },
        ]
      case 'slow': {
        const call = this.#setup.stacks[side].server === 'postgres' ? 'select pg_sleep' : 'do sleep'
        const sleeps = random
          .pick(SLEEP_SECONDS)
          .map((seconds): Operation => ({ kind: 'sql', ...route, effect: 'harmless', sql: `${call}(${seconds})` }))
        return [
          {
            ...this.#nested(side, [this.#write(route), ...sleeps]),
            beside: [this.#nested(side, [this.#write(route)])],
          },
        ]
      }
      case 'key-value':
        return this.#surround(side, { kind: 'put', sender: random.pick(['store', 'enlisted', 'inner']) })
      case 'misread':
        return [this.#sql(direct, hazard)]
      case 'eager': {
        const restrict: Operation = { kind: 'sql', ...direct, effect: 'harmless', sql: RESTRICT }
        return [this.#sql(direct, hazard), ...(random.chance(0.3) ? [restrict] : [])]
      }
      case 'deep': {
        const around = (inner: Body): Body => [this.#nested(side, [this.#write(route), ...inner])]
        return around(around(around([])))
      }
      case 'straggler':
        return [this.#straggler(route)]
      case 'premade':
        return [{ kind: hazard, side }, ...this.#maybeRetry()]
      case 'unsent':
        return [{ kind: hazard, ...direct, form: random.pick(UNSENT_FORMS) }]
      case 'sibling': {
        const inner: Nested = { ...this.#nested(side, [this.#write(route)]), beside: [this.#write(route)] }
        return [this.#nested(side, [inner])]
      }
      // The outbox reads a handle's earlier statements, to see whether its transaction is still open.
      case 'late-send': {
        const send: Operation = { kind: 'send', side, isLoose: false }
        return [this.#nested(side, [send, ...this.#some(2, 4, () => this.#sql(route, 'harmless')), send])]
      }
      case 'around': {
        const around = 'side' in frame ? frame.side : side
        if (this.#setup.stacks[around].orm === 'mikro-orm' && random.chance(0.3))
          return [{ kind: 'unflushed', side: around }]
        const write = this.#write({ side: around, via: 'earlier' })
        return random.pick<Body>([
          [write],
          [{ kind: 'caught', body: [write] }],
          [{ kind: 'outside', body: [write] }],
          [],
        ])
      }
      default:
        return []
    }
  }

  /** Sometimes catches the operation's error, nests it in a cursor or a transaction, or runs it concurrently with other work. */
  #surround(side: Side, operation: Operation): Body {
    const random = this.#random
    const caught = (body: Body): Body => (random.chance(0.3) ? [{ kind: 'caught', body }] : body)
    const body = caught([operation])
    const write = this.#write({ side, via: 'orm' })
    if (side === 'b' && random.chance(0.2))
      return [{ kind: 'cursor', side: 'a', via: 'borrowed', hasCallback: true, body: [...body, write] }]
    if (random.chance(0.15)) return caught([this.#nested(side, body)])
    if (random.chance(0.15)) return [{ ...this.#nested(side, [write]), beside: body }]
    return random.chance(0.2) ? [{ kind: 'parallel', body: [...body, this.#ordinary(TOP)] }] : body
  }

  #straggler({ side, via }: Route): Operation {
    const plain = { kind: 'straggler', side, via, style: 'query', isJoined: false } as const
    const choices: Operation[] = [
      plain,
      { ...plain, via: 'enlisted', style: 'closure' },
      { ...plain, via: 'orm', isJoined: true },
    ]
    if (hasOriginalPool(this.#setup.stacks[side].orm)) choices.push({ ...plain, via: 'original' })
    return this.#random.pick(choices)
  }

  #nested(side: Side, body: Body): Nested {
    const end = this.#random.pick(['commit', 'commit', 'throw', 'duplicate'] as const)
    return { kind: 'nested', side, via: this.#random.pick(['orm', 'orm', 'pool']), end, body, beside: [] }
  }

  #maybeRetry(): Body {
    return this.#random.chance(0.5) ? [{ kind: 'retry' }] : []
  }

  #write(route: Route): Operation {
    return { kind: 'write', ...route, style: this.#random.pick(CALL_STYLES) }
  }

  #sql(route: Route, effect: Effect): Operation {
    const sql = drawSql(this.#random, this.#setup.stacks[route.side].server, effect).replace('SIDE', route.side)
    return { kind: 'sql', ...route, effect, sql }
  }

  #some(low: number, high: number, draw: () => Operation): Operation[] {
    return Array.from({ length: this.#random.between(low, high) }, draw)
  }
}
