import { type Edit, edit } from '../../sim/mutants/mutant.ts'
import type { Check } from '../oracle.ts'
import type { Hazard, Operation, Program } from '../program.ts'
import type { FormOf, ScenarioHazard } from '../scenarios/operations.ts'
import { type Call, callsIn, type ServiceHazard, type ServiceProgram } from '../services/program.ts'

/** A fault that the product has had, and that generated programs must find. */
export interface ProgramMutant<Focus = Hazard, Shaped = Program> {
  readonly name: string
  /** Where to search. */
  readonly cell: string
  readonly hazard: Focus
  /** For a rare fault: only generated programs of this shape are run. */
  readonly shape?: (program: Shaped) => boolean
  /** For expensive programs: how many run in one round. */
  readonly roundPrograms?: number
  /** For a program that waits for the product's own timers, and would otherwise count as a hang without the mutant, too. */
  readonly patienceMs?: number
  /** Default: true. */
  readonly isStrict?: boolean
  /** The tags of its test, besides that of the cell's server. */
  readonly needs?: readonly string[]
  /** The check that must fail. */
  readonly check: Check
  readonly edits: readonly Edit[]
}

export type ServiceMutant = ProgramMutant<ServiceHazard, ServiceProgram>
export type AnyMutant = ProgramMutant | ServiceMutant

export const PG = 'pg/no-orm/deciding/on'
export const POSTGRES_JS = 'postgres3/no-orm/deciding/on'
export const MARIADB = 'mariadb/mysql2-promise/no-orm/deciding/on'
export const MIKRO_ORM = 'pg/mikro-orm/deciding/on'
export const MONGODB = 'mongodb/no-orm/on'
export const MONGOOSE = 'mongoose/on'

export const SQL = 'src/databases/sql'
export const POSTGRES_JS_FOLDER = 'src/databases/postgres/postgres-js'
export const QUEUE = `${SQL}/statement-queue.ts`
export const RAW_POOL = `${SQL}/ambient/raw-pool.ts`
export const AMBIENT = 'src/client/ambient.ts'
export const UNIT_OF_WORK = 'src/integrations/mikro-orm/unit-of-work.ts'
export const TYPEORM = 'src/integrations/typeorm/typeorm.ts'

/** For a fault that closes a session before its rollback. The catalog would report the escape instead, unless it hides the trigger. */
export const WITHOUT_CATALOG = edit(
  'src/databases/mysql/driver.ts',
  'this.#sender.mayHideEscape()',
  'Promise.resolve(false)',
)

/** For a fault in the vote of a branch that seems to have only read. Under `strict`, the branch would wait for the decision instead. */
export const READER_COMMITS_AT_VOTE = edit('src/client/commit/committer.ts', 'isStrict && branch.seemsReader', 'false')

export const has =
  (matches: (operation: Operation) => boolean) =>
  ({ body }: Program): boolean =>
    body.some(matches)

export function scenario<Name extends ScenarioHazard>(
  cell: string,
  hazard: Name,
  form: FormOf<Name>,
  roundPrograms = 1,
) {
  return { cell, hazard, roundPrograms, shape: has((each) => each.kind === 'scenario' && each.form === form) }
}

export const throws = ({ body }: ServiceProgram): boolean => body.at(-1)?.kind === 'throw'

export const hasCall =
  (matches: (call: Call) => boolean) =>
  ({ body }: ServiceProgram): boolean =>
    callsIn(body).some(matches)
