// Faults in what an ORM keeps in memory: entities, units of work and caches.
import { edit } from '../../sim/mutants/mutant.ts'
import type { DetachedChange, EntityForm, Style } from '../program.ts'
import { has, MIKRO_ORM, type ProgramMutant, SQL, TYPEORM, UNIT_OF_WORK } from './mutant.ts'

const DIRTY_CHECK = 'src/integrations/mikro-orm/dirty-check.ts'
const STALE_ENTITIES = 'src/integrations/mikro-orm/stale-entities.ts'
const LOST_CHANGES = 'src/integrations/mikro-orm/lost-changes.ts'
const FLUSH_REQUIREMENT = 'src/integrations/mikro-orm/flush-requirement.ts'

const hasOrmWrite = (styles: readonly Style[]) =>
  has((each) => each.kind === 'write' && each.side === 'a' && each.via === 'orm' && styles.includes(each.style))

/** Programs whose first attempt writes in one of `styles` and reaches its end. This hazard makes no statement fail. */
const retried = (...styles: Style[]): Pick<ProgramMutant, 'hazard' | 'shape'> => ({
  hazard: 'late-send',
  shape: (program) => program.body.at(-1)?.kind === 'retry' && hasOrmWrite(styles)(program),
})
const RETRIED_SAVE = retried('callback', 'prepared', 'events')

type Search = Omit<ProgramMutant, 'name' | 'edits'>
const stored = (form: EntityForm): Search => ({
  cell: MIKRO_ORM,
  hazard: 'entity',
  shape: has((each) => each.kind === 'entity' && each.form === form && !each.isLate),
  check: 'surviving-write',
})
const detached = (change: DetachedChange): Search => ({
  cell: MIKRO_ORM,
  hazard: 'detached',
  shape: has((each) => each.kind === 'detached' && each.change === change),
  check: 'lost-write',
})
const unmarked = (value: 'json' | 'date', isLate: boolean): Search => ({
  cell: 'pg/sequelize/deciding/on',
  hazard: 'unmarked',
  shape: has((each) => each.kind === 'unmarked' && each.value === value && each.isLate === isLate),
  roundPrograms: 8,
  check: 'surviving-write',
})

export const ENTITY_MUTANTS: readonly ProgramMutant[] = [
  {
    name: 'an entity of TypeORM that keeps the id of a failed attempt',
    cell: 'pg/typeorm/deciding/on',
    ...RETRIED_SAVE,
    check: 'surviving-write',
    edits: [edit('src/integrations/typeorm/entity-snapshots.ts', '!known.has(entity)', 'false')],
  },
  {
    name: 'a retry that changes an older entity of TypeORM again',
    cell: 'pg/typeorm/deciding/on',
    ...RETRIED_SAVE,
    check: 'lost-write',
    edits: [edit('src/integrations/typeorm/entity-origins.ts', '[...written]', '[]')],
  },
  {
    name: "an entity of a failed attempt in MikroORM's identity map",
    cell: MIKRO_ORM,
    ...RETRIED_SAVE,
    check: 'lost-write',
    edits: [edit(UNIT_OF_WORK, '() => invalidate(em, use)', '() => {}')],
  },
  {
    name: 'an instance of Sequelize that is not restored after a failed attempt',
    cell: 'pg/sequelize/deciding/on',
    hazard: 'failure',
    check: 'lost-write',
    edits: [edit(`${SQL}/sequelize/internals.ts`, '  restoreInstances(library.Model.prototype)', '')],
  },
  {
    name: 'a change of an instance of Sequelize after its attempt has failed',
    cell: 'pg/sequelize/deciding/on',
    hazard: 'entity',
    shape: has((each) => each.kind === 'entity' && each.isLate),
    check: 'surviving-write',
    edits: [edit(`${SQL}/orm-objects/restorer.ts`, '    this.#checkLate(object)\n', '')],
  },
  {
    name: 'a change of an entity of MikroORM after its attempt has failed',
    cell: MIKRO_ORM,
    hazard: 'entity',
    shape: has((each) => each.kind === 'entity' && each.isLate),
    check: 'surviving-write',
    edits: [edit(UNIT_OF_WORK, 'tx?.hasFailed === true', 'false')],
  },
  {
    name: 'a flush of MikroORM that writes the change of a failed attempt',
    cell: MIKRO_ORM,
    hazard: 'entity',
    shape: has((each) => each.kind === 'entity' && !each.isLate),
    check: 'surviving-write',
    edits: [edit(UNIT_OF_WORK, 'if (hasStaleChanges(em))', 'if (false)')],
  },
  {
    name: 'a cascade of MikroORM that writes the change of a failed attempt',
    ...stored('cascaded'),
    edits: [edit(STALE_ENTITIES, ' || stale.has(target)', '')],
  },
  {
    name: 'a persist() of MikroORM that writes the change of a failed attempt',
    ...stored('persisted'),
    edits: [edit(STALE_ENTITIES, 'if (isDirty(em, entity)) unflushed.add(entity)', '')],
  },
  {
    name: 'a reference of MikroORM that keeps the change of a failed attempt',
    ...stored('reference'),
    edits: [edit(DIRTY_CHECK, 'changedValuesOf(em, entity).length > 0', 'false')],
  },
  {
    name: 'a throwing getter that keeps the entities of a failed attempt attached',
    ...stored('unreadable'),
    edits: [edit(DIRTY_CHECK, '} catch {', '} catch (error) {\n    throw error')],
  },
  {
    name: 'a lost assignment to a detached entity of MikroORM',
    ...detached('assigned'),
    edits: [edit(LOST_CHANGES, 'watched !== undefined &&', 'false &&')],
  },
  {
    name: 'a lost assignment that repeats a flush of a failed attempt',
    ...detached('repeated'),
    edits: [edit(STALE_ENTITIES, 'rolledBack.add(entity)', '')],
  },
  {
    name: 'a lost change inside a detached entity of MikroORM under strict',
    ...detached('embedded'),
    edits: [edit(STALE_ENTITIES, 'watchContent(em, detached)', 'void 0')],
  },
  {
    name: 'a lost update of an entity of MikroORM whose insertion was rolled back',
    ...detached('inserted'),
    edits: [edit(STALE_ENTITIES, 'if (wasNew)', 'if (false)')],
  },
  {
    name: 'a row that MikroORM deletes as an orphan after the refresh of a detached entity',
    ...detached('refreshed'),
    edits: [edit(STALE_ENTITIES, 'orphans.delete(orphan)', 'void 0')],
  },
  {
    name: 'a retry that repeats a change inside an entity of MikroORM under strict',
    ...detached('embedded'),
    shape: has((each) => each.kind === 'update'),
    edits: [edit(STALE_ENTITIES, 'isSuspect &&', 'false &&')],
  },
  {
    name: 'an unsaved entity of MikroORM that keeps the change of a failed attempt',
    cell: MIKRO_ORM,
    hazard: 'entity',
    shape: has((each) => each.kind === 'entity' && !each.isLate),
    check: 'surviving-write',
    edits: [edit(DIRTY_CHECK, 'return differsFromDraft(entity)', 'return false')],
  },
  {
    name: 'a forgotten flush of MikroORM under strict',
    cell: MIKRO_ORM,
    hazard: 'unflushed',
    check: 'lost-write',
    edits: [edit(UNIT_OF_WORK, 'requireFlush(em, use)', 'void 0')],
  },
  {
    name: 'an entity that is left to a transaction of MikroORM around transaction()',
    cell: MIKRO_ORM,
    hazard: 'around',
    shape: has((each) => each.kind === 'unflushed'),
    isStrict: false,
    check: 'lost-write',
    edits: [edit(UNIT_OF_WORK, 'throw refuseUnsafe(tx, AROUND)', 'void 0')],
  },
  {
    name: 'an unmarked change of a JSON value that a failed attempt leaves',
    cell: 'pg/sequelize/deciding/on',
    hazard: 'unmarked',
    check: 'surviving-write',
    edits: [edit(`${SQL}/orm-objects/restorer.ts`, 'this.#checkSuspect(value)', '')],
  },
  {
    name: 'an unmarked change of a JSON value after its attempt has failed',
    ...unmarked('json', true),
    edits: [edit(`${SQL}/orm-objects/restorer.ts`, 'this.#watchLateRead(value)', 'void 0')],
  },
  {
    name: 'an unmarked change of a Date that a failed attempt leaves',
    ...unmarked('date', false),
    edits: [edit(`${SQL}/orm-objects/snapshot.ts`, ' || value instanceof Date', '')],
  },
  {
    name: 'a retry that flushes the change of an attempt that never called MikroORM',
    cell: MIKRO_ORM,
    hazard: 'detached',
    shape: has((each) => each.kind === 'unnoticed'),
    roundPrograms: 8,
    check: 'surviving-write',
    edits: [edit(UNIT_OF_WORK, 'entities.some(isSuspect)', 'false')],
  },
  {
    name: "a query builder's values that a listener of TypeORM changed in a failed attempt",
    cell: 'pg/typeorm/deciding/on',
    ...retried('text'),
    check: 'surviving-write',
    edits: [edit(TYPEORM, 'beforeListeners(runner, restoreValues)', '')],
  },
  {
    name: "an undone row in TypeORM's result cache",
    cell: 'pg/typeorm/deciding/on',
    hazard: 'remembered',
    check: 'lost-write',
    edits: [edit(TYPEORM, 'source.queryResultCache !== undefined', 'false')],
  },
  {
    name: "an undone row in MikroORM's result cache",
    cell: MIKRO_ORM,
    hazard: 'remembered',
    shape: has((each) => each.kind === 'remembered' && each.memory === 'cached'),
    check: 'lost-write',
    edits: [edit(UNIT_OF_WORK, 'skipCacheWrites(root', 'void (root')],
  },
  {
    name: "an undone upsert in MikroORM's identity map",
    cell: MIKRO_ORM,
    hazard: 'remembered',
    shape: has((each) => each.kind === 'remembered' && each.memory === 'upserted'),
    check: 'lost-write',
    edits: [edit(UNIT_OF_WORK, 'const use = claimContext(self)', 'const use = undefined')],
  },
  {
    name: "an undone row that a nested method has loaded into its caller's identity map",
    cell: MIKRO_ORM,
    hazard: 'remembered',
    shape: has((each) => each.kind === 'remembered' && each.memory === 'loaded' && each.failing === 'shared-method'),
    check: 'lost-write',
    edits: [edit(UNIT_OF_WORK, '    detachAdded(em, older, tx)\n', '')],
  },
  {
    name: "an entity that a failed nested method leaves for its caller's flush",
    cell: MIKRO_ORM,
    hazard: 'remembered',
    shape: has((each) => each.kind === 'remembered' && each.memory === 'queued' && each.failing === 'shared-method'),
    isStrict: false,
    check: 'surviving-write',
    edits: [edit(UNIT_OF_WORK, 'watchGuest(em, last)', '')],
  },
  {
    name: 'an unflushed change of a property in MikroORM under strict',
    cell: MIKRO_ORM,
    hazard: 'update',
    shape: has((each) => each.kind === 'update' && !each.isSaved),
    check: 'lost-write',
    edits: [edit('src/integrations/mikro-orm/changes.ts', '...changedValuesOf(em, entity)', '...[]')],
  },
  {
    name: "an update's values that a listener of TypeORM changed in a failed attempt",
    cell: 'pg/typeorm/deciding/on',
    hazard: 'update',
    check: 'lost-write',
    edits: [edit('src/integrations/typeorm/internals.ts', ", 'broadcastBeforeUpdateEvent'", '')],
  },
  {
    name: 'an unflushed persist() of an entity that was changed before the first use',
    cell: MIKRO_ORM,
    hazard: 'update',
    shape: has((each) => each.kind === 'update' && !each.isSaved),
    check: 'lost-write',
    edits: [edit(FLUSH_REQUIREMENT, '!this.#olderPersisted.has(entity)', 'false')],
  },
  {
    name: 'an unflushed change in a fork with keepTransactionContext',
    cell: MIKRO_ORM,
    hazard: 'update',
    shape: has(
      (each) => each.kind === 'nested' && each.body.some((inner) => inner.kind === 'update' && !inner.isSaved),
    ),
    check: 'lost-write',
    edits: [edit(UNIT_OF_WORK, 'sharingForks.has(em)', 'false')],
  },
  {
    name: 'a demand for a flush after a second load through a setter',
    cell: MIKRO_ORM,
    hazard: 'update',
    check: 'needless-abort',
    edits: [edit(FLUSH_REQUIREMENT, 'merged.length > 0', 'false')],
  },
]
