import { createRequire } from 'node:module'
import type { Interpreter } from '../../interpreter.ts'
import type { Untyped } from '../../stacks/client.ts'
import { SIDE } from '../operations.ts'
import { expectUnsupported, hide, withPackage } from './releases.ts'

/** The application has installed a release with the same shape, but another major version. */
function version(interpreter: Interpreter): Promise<void> {
  const name = '@mikro-orm/core'
  const code = `module.exports = require(${JSON.stringify(createRequire(import.meta.url).resolve(name))})`
  return withInstance(interpreter, (_, join) =>
    withPackage({ name, version: '8.0.0', code }, () => expectUnsupported(interpreter, '8.0.0', join)),
  )
}

function without(member: string, ownerIn: (orm: Untyped) => object) {
  return (interpreter: Interpreter): Promise<void> =>
    withInstance(interpreter, (orm, join) => {
      const restore = hide(ownerIn(orm), member)
      return expectUnsupported(interpreter, member, join).finally(restore)
    })
}

async function withInstance(
  { app }: Interpreter,
  use: (orm: Untyped, join: () => Promise<unknown>) => Promise<void>,
): Promise<void> {
  const isPostgres = app.setup.cell.server === 'postgres'
  const library: Untyped = await (isPostgres ? import('@mikro-orm/postgresql') : import('@mikro-orm/mysql'))
  const { mikroOrm } = await app.load('mikro-orm')
  const properties = { id: { type: 'integer', primary: true } }
  const orm = await library.MikroORM.init({
    entities: [new library.EntitySchema({ name: 'Seat', properties })],
    clientUrl: app.environment.urls[SIDE],
    ensureDatabase: false,
  })
  await use(orm, () => mikroOrm(orm, { name: 'other' })).finally(() => orm.close())
}

export const MIKRO_ORM_SETUP = {
  version,
  entity: without('props', (orm) => orm.getMetadata('Seat')),
  context: without('getContext', (orm) => orm.em),
}
