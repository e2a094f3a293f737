// A sample of the matrix has no scenarios. Here each form of each scenario runs once, and again only where the set-up changes its path.
import { expect, test } from 'vitest'
import { generateRound } from '../../lab/programs/generate.ts'
import { cellsMatching } from '../../lab/programs/matrix.ts'
import {
  type FormOf,
  SCENARIO_HAZARDS,
  SCENARIOS,
  type ScenarioHazard,
} from '../../lab/programs/scenarios/operations.ts'
import { SEED } from '../../lab/support/base/extent.ts'
import { OWN_BUILD, slowOn, useLane } from './programs.support.ts'

interface Run<Form> {
  /** The first cell that matches. It has no ORM, a deciding database and driver internals, unless this says otherwise. */
  readonly cell: string
  /** Default: all. */
  readonly forms?: readonly Form[]
  /** The tags besides those of the server. */
  readonly needs?: readonly string[]
}

const PG = { cell: 'pg' }
const POSTGRES_JS = { cell: 'postgres-js' }
const MARIADB = { cell: 'mariadb' }
const MONGODB = { cell: 'mongodb' }

const RUNS: { readonly [Name in ScenarioHazard]: readonly Run<FormOf<Name>>[] } = {
  transactional: [{ cell: 'pg/typeorm' }],
  'custom-pool': [PG],
  'shared-outbox': [PG, { cell: 'pg/embedded', forms: ['waitFor'] }],
  minified: [PG],
  outliving: [MONGODB],
  'lost-session': [MARIADB],
  'lost-reader': [MARIADB],
  notification: [{ cell: 'pg/fleet' }],
  bluebird: [PG],
  'second-copy': [MARIADB],
  'worded-setting': [MARIADB],

  unclear: [
    { cell: 'pg', forms: ['cut', 'listener', 'traced'] },
    { cell: 'pg', forms: ['native'], needs: ['pg-native'] },
  ],
  unreachable: [MARIADB],
  fatal: [POSTGRES_JS],
  session: [PG],
  'reader-check': [PG],
  guard: [{ cell: 'mysql' }],

  'untested-pg': [PG],
  'untested-mysql2': [MARIADB],
  'typeorm-setup': [{ cell: 'pg/typeorm' }],
  'sequelize-setup': [{ cell: 'pg/sequelize' }],
  'mikro-orm-setup': [{ cell: 'pg/mikro-orm' }],
  'mongoose-setup': [{ cell: 'mongoose' }],
  'prisma-setup': [
    { cell: 'pg/prisma', forms: ['adapter'] },
    { cell: 'mariadb/prisma', forms: ['pool'] },
  ],
  'prisma-work': [{ cell: 'pg/prisma' }],
  'typeorm-work': [{ cell: 'pg/typeorm' }],
  'sequelize-work': [{ cell: 'pg/sequelize' }],
  'knex-work': [{ cell: 'mariadb/knex' }],
  'kysely-work': [{ cell: 'pg/kysely' }],
  'mongoose-work': [{ cell: 'mongoose' }],
  'mongodb-work': [MONGODB],
  'mongoose-client': [{ cell: 'mongoose-driver/off' }],
  'nested-method': [
    { cell: 'pg/knex', forms: ['beside'] },
    { cell: 'pg', forms: ['hook-inside', 'hook-around', 'lost-savepoint'] },
  ],
  'misused-method': [PG],

  'pg-stall': [PG],
  'mysql2-stall': [MARIADB],
  'postgres-js-stall': [POSTGRES_JS],
  'slow-reader': [PG],
  'slow-load': [MARIADB],
  'cursor-loop': [POSTGRES_JS],
  'pg-unready': [PG],
  'slow-rollback': [MARIADB],
  'slow-kill': [
    { cell: 'mariadb', forms: ['stream', 'reset', 'unanswered', 'missed', 'timeout'] },
    { cell: 'mariadb/fleet', forms: ['service', 'shared'] },
  ],
  'queued-prepare': [{ cell: 'mariadb/embedded' }],
  'abandoned-statement': [PG, POSTGRES_JS, MARIADB],
  'abandoned-operation': [MONGODB],
  'lost-connection': [
    { cell: 'postgres-js', forms: ['types', 'ended'] },
    { cell: 'postgres-js/off', forms: ['silent', 'replaced', 'idle'] },
  ],

  'call-keys': [PG],
  'key-table': [PG],
  broker: [PG],
  maintenance: [PG],
  'overlapping-call': [PG],
  'blocked-call': [PG],
  'foreign-handle': [PG],
  'omitted-column': [MARIADB],
  'repeated-event': [PG],
  'short-keep': [PG],
  'oracle-mode': [MARIADB],
  'slow-insert': [PG],
  'missing-publisher': [PG],
  'late-hook': [PG],
  'dropped-hook': [PG],
}

const lane = useLane()

for (const name of SCENARIO_HAZARDS) {
  const all: readonly string[] = SCENARIOS[name].forms
  for (const { cell: filter, forms = all, needs = [] } of RUNS[name] as readonly Run<string>[]) {
    const cell = cellsMatching(filter)[0]!
    const title = `P10 holds for the scenario ${name}${forms === all ? '' : ` (${forms.join(', ')})`} in ${filter}`
    test(title, { tags: [...slowOn(cell.server), ...needs] }, async () => {
      // Successive programs have successive forms.
      const round = generateRound(cell, SEED, all.length, { only: [name] })
      const programs = round.programs.filter(({ body }) =>
        body.some((each) => each.kind === 'scenario' && forms.includes(each.form)),
      )
      const { violations, outcomes } = await lane().run({ ...round, programs }, OWN_BUILD)
      expect(violations).toEqual([])
      expect(outcomes).toHaveLength(forms.length)
    })
  }
}

test('every form of every scenario has a run', () => {
  for (const name of SCENARIO_HAZARDS) {
    const all: readonly string[] = SCENARIOS[name].forms
    const covered = (RUNS[name] as readonly Run<string>[]).flatMap(({ forms = all }) => forms)
    expect(new Set(covered), name).toEqual(new Set(all))
  }
})
