import * as fc from 'fast-check'
import type { Propagation } from '../../src/exports/nestjs.ts'
import { PROPAGATIONS } from './application.support.ts'

export const WRITERS = ['pg', 'postgres.js', 'mysql2', 'knex', 'message'] as const

export type Step =
  | { readonly kind: 'write'; readonly writer: (typeof WRITERS)[number] }
  | Call
  /** Two calls that start at the same time. Their errors are caught. */
  | { readonly kind: 'parallel'; readonly steps: readonly Step[] }

export interface Call {
  readonly kind: 'call'
  readonly propagation: Propagation
  readonly decorator: 'global' | 'cls'
  readonly steps: readonly Step[]
  /** How the method ends after its steps. `statement` is an error of the database. */
  readonly end: 'return' | 'throw' | 'statement'
  readonly isCaught: boolean
}

/** Trees of calls. Most have a transaction at their root. */
export function programs(hasParallelWork: boolean): fc.Arbitrary<Call> {
  const { call } = fc.letrec<{ step: Step; call: Call }>((tie) => ({
    step: fc.oneof(
      { maxDepth: 3, depthSize: 'max' },
      { weight: 4, arbitrary: fc.record({ kind: fc.constant('write' as const), writer: fc.constantFrom(...WRITERS) }) },
      { weight: 4, arbitrary: tie('call') },
      {
        weight: hasParallelWork ? 2 : 0,
        arbitrary: fc.record({ kind: fc.constant('parallel' as const), steps: fc.tuple(tie('call'), tie('step')) }),
      },
    ),
    call: fc.record({
      kind: fc.constant('call' as const),
      propagation: fc.constantFrom<Propagation>(...PROPAGATIONS, 'nested', 'nested', 'nested', 'nested', 'nested'),
      decorator: fc.constantFrom('global', 'cls'),
      steps: fc.array(tie('step'), { minLength: 1, maxLength: 3 }),
      end: fc.constantFrom('return', 'return', 'return', 'return', 'throw', hasParallelWork ? 'throw' : 'statement'),
      isCaught: fc.constantFrom(true, true, true, false),
    }),
  }))
  return fc.noBias(call)
}

/** `write`, a statement, or a nested method. */
export type SavepointStep = string | { readonly steps: readonly SavepointStep[]; readonly fails: boolean }

const SAVEPOINT_STATEMENTS = ['savepoint', 'savepoint', 'release savepoint', 'rollback to savepoint'].flatMap((verb) =>
  ['a', 'b'].map((name) => `${verb} ${name}`),
)

export const savepointPrograms: fc.Arbitrary<readonly SavepointStep[]> = fc
  .letrec<{ steps: SavepointStep[] }>((tie) => ({
    steps: fc.array(
      fc.oneof(
        { maxDepth: 2, depthSize: 'max' },
        fc.constant('write'),
        fc.constantFrom(...SAVEPOINT_STATEMENTS),
        fc.record({ steps: tie('steps'), fails: fc.boolean() }),
      ),
      { minLength: 1, maxLength: 5 },
    ),
  }))
  .steps.map((steps) => ['savepoint a', 'write', 'savepoint b', ...steps])

/** A transaction, or a nested one. */
interface Unit {
  readonly writes: string[]
  isRollbackOnly: boolean
}

/** What Spring would commit. A write is named by its path in the tree. */
export function model(root: Call): { readonly succeeds: boolean; readonly committed: readonly string[] } {
  const committed: string[] = []
  const run = (step: Step, path: string, unit: Unit | undefined): boolean => {
    if (step.kind === 'write') return (unit?.writes ?? committed).push(path) > 0
    if (step.kind === 'call') return call(step, path, unit) || step.isCaught
    for (const [at, each] of step.steps.entries()) run(each, `${path}.${at}`, unit)
    return true
  }
  const call = ({ propagation, steps, end }: Call, path: string, unit: Unit | undefined): boolean => {
    const body = (inside: Unit | undefined): boolean =>
      steps.every((step, at) => run(step, `${path}.${at}`, inside)) && end === 'return'
    const begin = (target: string[]): boolean => {
      const own: Unit = { writes: [], isRollbackOnly: false }
      if (!body(own) || own.isRollbackOnly) return false
      target.push(...own.writes)
      return true
    }
    const join = (joined: Unit): boolean => {
      const succeeds = body(joined)
      joined.isRollbackOnly ||= !succeeds
      return succeeds
    }
    const rules: Record<Propagation, () => boolean> = {
      required: () => (unit ? join(unit) : begin(committed)),
      requiresNew: () => begin(committed),
      nested: () => begin(unit?.writes ?? committed),
      supports: () => (unit ? join(unit) : body(undefined)),
      notSupported: () => body(undefined),
      mandatory: () => unit !== undefined && join(unit),
      never: () => unit === undefined && body(undefined),
    }
    return rules[propagation]()
  }
  return { succeeds: call(root, '', undefined), committed: committed.sort() }
}
