// Faults that commit a part of a NestJS method, or the rest of its failed caller.
import { edit } from '../../sim/mutants/mutant.ts'
import type { LateCall } from '../callbacks/operations.ts'
import { has, MIKRO_ORM, PG, type ProgramMutant, SQL, UNIT_OF_WORK } from './mutant.ts'

const CLS_PLUGIN = 'src/integrations/nestjs-cls/cls-plugin-concordat.ts'
const PROPAGATION = 'src/client/propagation.ts'

const late = (when: LateCall['when'], by: LateCall['by'], propagation: LateCall['propagation']) =>
  ({
    cell: PG,
    hazard: 'late-method',
    shape: has(
      (each) => each.kind === 'late-call' && each.when === when && each.by === by && each.propagation === propagation,
    ),
    roundPrograms: 8,
    check: 'surviving-write',
  }) as const

const RESAVE = { hazard: 'resave', roundPrograms: 8, check: 'lost-write' } as const

export const METHOD_MUTANTS: readonly ProgramMutant[] = [
  {
    name: 'a transaction that a method begins after its caller has failed',
    ...late('failed', 'decorator', 'required'),
    isStrict: false,
    edits: [edit('src/integrations/nestjs/propagation.ts', 'refuseAfterFailure()', 'void 0')],
  },
  {
    name: 'a transaction that a method of nestjs-cls begins after its caller has failed',
    ...late('failed', 'cls', 'required'),
    isStrict: false,
    edits: [edit(CLS_PLUGIN, 'refuseAfterFailure()', 'void 0')],
  },
  {
    name: 'a transaction that a method of nestjs-cls begins during a commit that fails',
    ...late('committing', 'cls', 'required'),
    edits: [edit(CLS_PLUGIN, '(work) : run()', '(work) : outside(run)')],
  },
  {
    name: 'a write of a Supports method of nestjs-cls during a commit that fails',
    ...late('committing', 'cls', 'supports'),
    edits: [edit(CLS_PLUGIN, 'OPTIONAL.includes(propagation)', 'false')],
  },
  {
    name: 'a commit between two writes of a method that was not awaited',
    ...late('unawaited', 'decorator', 'required'),
    edits: [edit(PROPAGATION, 'ambient.started(name)', 'undefined')],
  },
  {
    name: "a commit after a joining method's failure was caught",
    cell: PG,
    hazard: 'propagation',
    shape: has((each) => each.kind === 'call' && each.propagation === 'required' && each.end === 'throw'),
    roundPrograms: 8,
    check: 'surviving-write',
    edits: [edit(PROPAGATION, 'markRollbackOnly(tx, what, error)', 'void 0')],
  },
  {
    name: 'an instance of Sequelize that counts as saved after its nested method has failed',
    cell: 'pg/sequelize/deciding/on',
    ...RESAVE,
    edits: [edit(`${SQL}/orm-objects/restorer.ts`, 'ofScope !== known', 'false')],
  },
  {
    name: 'a change in MikroORM that a failed nested method has flushed for its caller',
    cell: MIKRO_ORM,
    ...RESAVE,
    edits: [edit(UNIT_OF_WORK, 'use.refusal = refuseUnsafe(use.tx, UNDONE)', '')],
  },
]
