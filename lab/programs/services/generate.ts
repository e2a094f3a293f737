import { createHash } from 'node:crypto'
import { Prng } from '../../../src/base/prng.ts'
import { cellName, FRAMEWORKS, type Framework, type ServiceCell, type Stack } from '../matrix.ts'
import { SIDES } from '../program.ts'
import {
  type Call,
  type Enlist,
  enlistsIn,
  HANDLER_FAULTS,
  type HandlerFault,
  LEVELS,
  SERVICE_HAZARDS,
  type ServiceHazard,
  type ServiceProgram,
  type ServiceRound,
  type ServiceSetup,
  type Step,
  type Steps,
  VARIANTS,
  type Variant,
  votesEarly,
} from './program.ts'

export interface ServiceFocus {
  readonly only?: readonly string[] | undefined
}

const PLAIN_PG: Stack = { server: 'postgres', driver: 'pg', orm: 'no-orm' }
/** Each level of a call holds connections until its response. */
const CALLS_MAX = 4
/** From the ninth call on, the caller reuses branch numbers. */
const REPETITIONS = 11
const FORWARDS = ['forward', 'forward-raw', 'forward-unawaited'] as const
/** A balancer or a proxy sends it twice. */
const NEED_TICKET: readonly (ServiceHazard | undefined)[] = ['balanced', 'duplicated']
/** Their services have handlers of their own, and are set up for coordinators. */
const NEED_FLEET: readonly ServiceHazard[] = ['handlers', 'second-escape', 'early-vote', 'forbidden-vote']
/** See `#mayBeParallel`. */
const NEVER_PARALLEL: readonly (ServiceHazard | undefined)[] = ['trigger', 'second-escape', 'unjoined', 'late-response']

/** The same arguments give the same round, and a larger `count` only appends programs. */
export function generateServiceRound(
  cell: ServiceCell,
  seed: number,
  count: number,
  { only }: ServiceFocus = {},
): ServiceRound {
  const hash = createHash('sha1').update(`${cellName(cell)} ${seed}`)
  const random = new Prng(hash.digest().readUIntBE(0, 6))
  const a: Stack =
    cell.server === 'postgres' ? PLAIN_PG : { ...PLAIN_PG, server: cell.server, driver: 'mysql2-promise' }
  const setup: ServiceSetup = { cell, stacks: { a, b: PLAIN_PG }, decideIn: random.pick(SIDES) }
  const hazards = SERVICE_HAZARDS.filter((hazard) => (only?.includes(hazard) ?? true) && isPossible(hazard, setup))
  const programs = Array.from({ length: count }, () => {
    const hasHazard = hazards.length > 0 && random.chance(only === undefined ? 0.5 : 0.9)
    return new ServiceGenerator(random, setup, hasHazard ? random.pick(hazards) : undefined).program()
  })
  return { seed, setup, programs }
}

function isPossible(hazard: ServiceHazard, { cell }: ServiceSetup): boolean {
  if (cell.mode === 'deciding' && NEED_FLEET.includes(hazard)) return false
  if (hazard === 'trigger' || hazard === 'left-stream' || hazard === 'second-escape') return cell.server !== 'postgres'
  return !isVariant(hazard) || (VARIANTS[hazard] as readonly Framework[]).includes(cell.framework)
}

function isVariant(hazard: ServiceHazard): hazard is Variant {
  return hazard in VARIANTS
}

function mayThrowAfter(body: Steps): boolean {
  // Only a vote reports these escapes, so the caller must request the commit.
  return !enlistsIn(body).some(({ fault }) => fault?.startsWith('escaping-work'))
}

/** Generates a tree of ordinary calls. With a hazard, one more call in it has the hazard, and uses the cell's framework. */
class ServiceGenerator {
  readonly #random: Prng
  readonly #cell: ServiceCell
  readonly #hazard: ServiceHazard | undefined
  #callsLeft = CALLS_MAX

  constructor(random: Prng, { cell }: ServiceSetup, hazard: ServiceHazard | undefined) {
    this.#random = random
    this.#cell = cell
    this.#hazard = hazard
  }

  program(): ServiceProgram {
    const random = this.#random
    const hazard = this.#hazard
    const body = hazard === 'repeated' ? this.#repetitions() : this.#around(0)
    // The caller's only branch may then refuse to commit, while a service that was left out waits.
    if (hazard === 'overridden' && random.chance(0.3)) body.push({ kind: 'unprepared' })
    if (random.chance(hazard === undefined ? 0.2 : 0.4) && mayThrowAfter(body))
      body.push({ kind: 'throw', isTransient: random.chance(0.6) })
    return { hazards: hazard === undefined ? [] : [hazard], body }
  }

  /** A body with the hazardous call, which may be a level further down. */
  #around(level: number): Step[] {
    const isDeeper = level === 0 && this.#random.chance(0.35)
    const call = isDeeper ? this.#call(this.#around(1)) : this.#hazardous(level)
    const body = this.#body(level)
    if (!this.#mayBeParallel(0.25)) return this.#insert(body, call)
    return this.#insert(body, { kind: 'parallel', body: [call, this.#call(this.#work())] })
  }

  #hazardous(level: number): Step {
    const random = this.#random
    const hazard = this.#hazard
    const call = (body: Step[]): Call => this.#call(body, this.#cell.framework)
    if (hazard === 'handlers') return this.#enlist()
    if (hazard === 'unjoined') return this.#unjoined()
    if (hazard === 'second-escape')
      return call([{ kind: 'trigger' }, { kind: 'enlist', side: 'a', fault: 'escaping-work' }])
    if (hazard === 'early-vote') {
      const body = this.#insert(this.#work(), { kind: 'enlist', side: 'b', fault: hazard })
      return { ...call(body), isOptional: true, variant: random.pick(['conflict', undefined] as const) }
    }
    if (hazard === 'forbidden-vote')
      return call(this.#insert(this.#work(), { kind: 'enlist', side: 'b', fault: hazard }))
    if (hazard === 'late-response') return { kind: hazard }
    if (hazard === 'late-copy') return { ...call([...this.#work(), this.#forward('forward-late')]), variant: hazard }
    if (hazard === 'forwarded' || hazard === 'incoming') {
      const via = random.pick(FORWARDS)
      const forward = this.#forward(via)
      const variant = this.#cell.framework === 'run' ? undefined : random.pick(['relayed', undefined] as const)
      return { ...call(this.#insert(this.#work(), forward)), variant: hazard === 'incoming' ? hazard : variant }
    }
    const body = this.#body(level + 1)
    if (hazard === undefined || hazard === 'repeated') return call(body)
    if (hazard === 'relayed') body.push(this.#call(this.#work()))
    if (isVariant(hazard)) return { ...call(body), variant: hazard }
    if (hazard === 'throw') return call([...body, { kind: 'throw', isTransient: random.chance(0.5) }])
    this.#insert(body, { kind: hazard })
    // The rollback of a failed call reveals an escape in another way.
    if (hazard === 'trigger' && random.chance(0.3)) body.push({ kind: 'throw', isTransient: random.chance(0.5) })
    return call(body)
  }

  #unjoined(): Call {
    const call: Call = { ...this.#call([], this.#cell.framework), variant: 'unjoined' }
    const omitsStatus = call.via === 'headers' && this.#random.chance(0.5)
    return { ...call, isOptional: this.#random.chance(0.4), omitsStatus }
  }

  #forward(via: Call['via']): Call {
    return { ...this.#call([this.#write()], this.#random.pick(['node', 'fetch'])), via, isOptional: true }
  }

  #enlist(): Enlist {
    const escapes = (fault: HandlerFault | undefined): boolean => fault?.startsWith('escaping') === true
    const faults = HANDLER_FAULTS.filter((fault) => !escapes(fault) || this.#cell.server !== 'postgres')
    const fault = this.#random.pick([undefined, ...faults.filter((each) => !votesEarly(each))])
    if (fault === 'resetting-work' || fault === 'setting-work') return { kind: 'enlist', side: 'b', fault }
    return { kind: 'enlist', side: escapes(fault) ? 'a' : this.#random.pick(SIDES), fault }
  }

  #repetitions(): Step[] {
    const work = this.#work().slice(0, 1)
    const call = this.#call(this.#random.chance(0.5) ? work : [this.#call(work)], this.#cell.framework)
    return Array.from({ length: REPETITIONS }, () => call)
  }

  #body(level: number): Step[] {
    const body = this.#work()
    while (level < LEVELS && this.#callsLeft > 0 && this.#random.chance(0.35)) {
      this.#callsLeft -= 1
      this.#insert(body, this.#call(this.#body(level + 1)))
    }
    return body.length > 1 && this.#mayBeParallel(0.15) ? [{ kind: 'parallel', body }] : body
  }

  /**
   * A failure cancels the calls beside it. An escape in a cancelled call cannot be reported, and the retryable error of such a call
   * hides that a service without the middleware has committed.
   */
  #mayBeParallel(probability: number): boolean {
    return !NEVER_PARALLEL.includes(this.#hazard) && this.#random.chance(probability)
  }

  #work(): Step[] {
    const random = this.#random
    const hook = (): Step => ({ kind: 'hook', after: random.pick(['afterCommit', 'afterRollback']) })
    return Array.from({ length: random.pick([0, 1, 1, 2]) }, () => (random.chance(0.15) ? hook() : this.#write()))
  }

  #write(): Step {
    return { kind: 'write', side: this.#random.pick(SIDES) }
  }

  #call(body: Step[], given?: Framework): Call {
    const random = this.#random
    const framework = given ?? (random.chance(0.5) ? this.#cell.framework : random.pick(FRAMEWORKS))
    return {
      kind: 'call',
      replica: random.pick([0, 1]),
      framework,
      via:
        framework === 'run' ? 'call' : random.chance(0.5) && !NEED_TICKET.includes(this.#hazard) ? 'fetch' : 'headers',
      isOptional: random.chance(0.25),
      isUnchecked: random.chance(0.3),
      body,
    }
  }

  #insert(body: Step[], step: Step): Step[] {
    body.splice(this.#random.between(0, body.length), 0, step)
    return body
  }
}
