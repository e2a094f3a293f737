import type { Prng } from '../../../src/base/prng.ts'
import type { Propagation } from '../../../src/exports/nestjs.ts'
import type { OrmName } from '../matrix.ts'
import { type Body, CALL_STYLES, type Operation, type Setup, SIDES, type Side } from '../program.ts'
import {
  BEGINNING,
  type Call,
  type CallbackHazard,
  COLD_FORMS,
  HOOK_FORMS,
  INDEPENDENT,
  JOINING,
  LAZY_FORMS,
  type LateCall,
  type Method,
  MISHAPS,
  type Step,
} from './operations.ts'

const DEPTH_MAX = 2
const SHARING_ORMS: readonly OrmName[] = ['typeorm', 'mikro-orm']
const INNER: readonly Propagation[] = [...JOINING, 'nested', 'nested', 'nested']

/** Draws the operations of callbacks. */
export class CallbackGenerator {
  readonly #random: Prng
  readonly #setup: Setup
  readonly #statement: () => Operation

  /** @param statement draws any statement of a transaction */
  constructor(random: Prng, setup: Setup, statement: () => Operation) {
    this.#random = random
    this.#setup = setup
    this.#statement = statement
  }

  draw(hazard: CallbackHazard, side: Side): Operation {
    const random = this.#random
    switch (hazard) {
      case 'propagation':
        return this.#call(this.#method([...INNER, ...INDEPENDENT]), 1, false)
      case 'beginning':
        return this.#call(
          random.chance(0.3) ? { by: 'transaction', propagation: 'required' } : this.#method(BEGINNING),
          1,
          true,
        )
      case 'late-method':
        return this.#lateCall(side)
      case 'resave':
        return { kind: hazard, side }
      case 'lazy':
        // Other results of a hook only cause a warning.
        if (random.chance(0.5)) return { kind: hazard, side, returnedBy: 'hook', form: random.pick(COLD_FORMS) }
        return { kind: hazard, side, returnedBy: 'once', form: random.pick(LAZY_FORMS) }
      case 'publish':
        return { kind: 'lazy', side, returnedBy: hazard, form: random.pick(LAZY_FORMS) }
      case 'step':
        return this.#step(side)
      case 'hook': {
        const { driver } = this.#setup.stacks[side]
        return {
          kind: hazard,
          side,
          form: random.pick(HOOK_FORMS.filter((form) => form !== 'placeholder' || driver.startsWith('mysql2'))),
        }
      }
    }
  }

  #method(propagations: readonly Propagation[]): Method {
    return { by: this.#random.pick(['decorator', 'cls']), propagation: this.#random.pick(propagations) }
  }

  #call(method: Method, depth: number, isFirst: boolean): Call {
    const random = this.#random
    const hasTransaction = method.propagation !== 'notSupported'
    const begins = isFirst || method.propagation === 'requiresNew'
    const isLazy = hasTransaction && random.chance(begins ? 0.4 : 0.2)
    const draw = (): Operation => {
      if (isLazy || !hasTransaction) return this.#write()
      return depth < DEPTH_MAX && random.chance(0.4)
        ? this.#call(this.#method(INNER), depth + 1, false)
        : this.#statement()
    }
    const body: Body = Array.from({ length: random.between(1, 3) }, () => this.#unshared(draw()))
    const end = random.pick(['return', 'throw'] as const)
    return { kind: 'call', ...method, end, ...(isLazy && { lazy: random.pick(LAZY_FORMS) }), body }
  }

  /** The other styles of these ORMs keep an object for the program's next attempt, and would share it with the method's caller. */
  #unshared(operation: Operation): Operation {
    if (operation.kind !== 'write' || !SHARING_ORMS.includes(this.#setup.stacks[operation.side].orm)) return operation
    return { ...operation, style: this.#random.pick(['query', 'callback']) }
  }

  #lateCall(side: Side): LateCall {
    const canDoom = this.#setup.stacks[side].server === 'postgres'
    const when = this.#random.pick(['unawaited', 'failed', ...(canDoom ? (['committing'] as const) : [])] as const)
    const method = this.#method(when === 'unawaited' ? JOINING : [...JOINING, 'nested', 'never'])
    return { kind: 'late-call', side, when, ...method }
  }

  #step(side: Side): Step {
    const random = this.#random
    const method = random.pick(['step', 'call', 'tcc'] as const)
    const canEscape = method !== 'call' && this.#setup.stacks[side].driver === 'pg'
    const canCall = method !== 'call' && this.#setup.cell.mode !== 'deciding'
    const mishap = random.pick(
      MISHAPS.filter((each) =>
        each === 'escape' ? canEscape : (each !== 'unjoined' && each !== 'late-response') || canCall,
      ),
    )
    return { kind: 'step', side, method, end: random.pick(['return', 'refuse']), mishap, form: random.pick(LAZY_FORMS) }
  }

  /** A write that needs no transaction. */
  #write(): Operation {
    const random = this.#random
    return {
      kind: 'write',
      side: random.pick(SIDES),
      via: random.pick(['orm', 'pool']),
      style: random.pick(CALL_STYLES),
    }
  }
}
