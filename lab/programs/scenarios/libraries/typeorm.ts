import type { Context, Interpreter } from '../../interpreter.ts'
import { countWarnings } from '../../process-warnings.ts'
import { fromCallback, type Untyped } from '../../stacks/client.ts'
import { replied } from '../../trace.ts'
import { SIDE } from '../operations.ts'
import { fail, ignorePlanned, write } from './calls.ts'
import { expectUnsupported, hide, withPackage } from './releases.ts'

/** Twice the number of listeners above which Node.js suspects a leak. */
const SAVES = 20

/** The query runners lack a member, on which locks and the methods of typeorm-transactional depend. */
async function runner(interpreter: Interpreter): Promise<void> {
  const { typeorm } = await interpreter.app.load('typeorm')
  const changes = {
    isTransactionActive: (made: Untyped) => hide(made, 'isTransactionActive'),
    'manager.connection': (made: Untyped) => hide(made.manager, 'connection'),
  }
  for (const [member, change] of Object.entries(changes)) {
    const source = await openSource(interpreter)
    const create = source.createQueryRunner.bind(source)
    source.createQueryRunner = (mode: unknown) => {
      const made = create(mode)
      change(made)
      return made
    }
    await expectUnsupported(interpreter, member, () => typeorm(source, { name: 'other' })).finally(() =>
      source.destroy(),
    )
  }
}

/** A release of typeorm-transactional has the same shape, but another version. */
async function transactional(interpreter: Interpreter): Promise<void> {
  const { joinTransactional } = await interpreter.app.load('typeorm')
  const code = 'exports.Driver = class Driver { get() {} set() {} run(work) { return work() } }'
  await withPackage({ name: 'typeorm-transactional', version: '0.7.0', code }, ({ Driver }) =>
    expectUnsupported(interpreter, '0.7.0', () => joinTransactional(new Driver())),
  )
}

/** The application ends the participant's pool, as `closePools` does, and then TypeORM ends it too. */
async function shutdown(interpreter: Interpreter): Promise<void> {
  const { typeorm } = await interpreter.app.load('typeorm')
  const source = await openSource(interpreter)
  try {
    const { pool } = typeorm(source, { name: 'other' })
    await fromCallback((done) => pool.end(done))
  } finally {
    await source.destroy()
  }
}

async function openSource({ app }: Interpreter): Promise<Untyped> {
  const { DataSource }: Untyped = await import('typeorm')
  const type = app.setup.cell.server === 'postgres' ? 'postgres' : 'mysql'
  return new DataSource({ type, url: app.environment.urls[SIDE] }).initialize()
}

/** A finder, which writes `WHERE ((…))`, runs beside an inner transaction. So the rollback of that undoes nothing else. */
async function finder(interpreter: Interpreter, context: Context): Promise<void> {
  await interpreter.app.databases[SIDE].orm.transaction!(async (outer) => {
    await write(interpreter, outer, context)
    const opened = Promise.withResolvers<void>()
    const found = opened.promise.then(() => outer.handle.findBy('Booking', { id: -1 }))
    await outer.transaction!(async () => {
      opened.resolve()
      await found
      fail()
    }).then(undefined, ignorePlanned)
  })
}

/** Each parallel save listens for errors on its connection, and all share one session. */
async function saves(interpreter: Interpreter, context: Context): Promise<void> {
  const manager = interpreter.app.databases[SIDE].orm.handle
  const countLeaks = (): Promise<number> => countWarnings(/^MaxListenersExceededWarning/)
  const save = (): Promise<void> =>
    interpreter.track(replied((reply) => manager.save('Booking', interpreter.newRow(SIDE, reply, context))))
  const before = await countLeaks()
  await Promise.all(Array.from({ length: SAVES }, save))
  interpreter.expect((await countLeaks()) === before, 'wrong-answer', 'parallel saves were reported as a listener leak')
}

export const TYPEORM_SETUP = { runner, transactional, shutdown }
export const TYPEORM_WORK = { finder, saves }
