// @module-tag slow
// Each row removes one member from the real library, and expects the refusal at startup. Nothing connects to a server.
import { EntitySchema, MikroORM } from '@mikro-orm/postgresql'
import { PrismaPg } from '@prisma/adapter-pg'
import mongoose from 'mongoose'
import { Sequelize } from 'sequelize'
import { DataSource } from 'typeorm'
import { expect, onTestFinished, test, vi } from 'vitest'
import { PrismaClient } from '../../examples/orm/prisma/generated/client.ts'
import type { Untyped } from '../../lab/programs/stacks/client.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { mikroOrm } from '../../src/integrations/mikro-orm/index.ts'
import { mongooseDatabase } from '../../src/integrations/mongoose/index.ts'
import { protectPrisma } from '../../src/integrations/prisma/index.ts'
import { joinTransactional, typeorm } from '../../src/integrations/typeorm/index.ts'
import { fakePackage } from './orm-world.support.ts'

const url = `postgres://unused@127.0.0.1:${(await freePorts(1))[0]}/unused`
const OPTIONS = { name: 'orders' }

/** A view of `real` that lacks the member at a dotted path. The step `()` is the result of a call or of `new`. */
function without(real: Untyped, path: string): Untyped {
  const [first, ...rest] = path.split('.')
  const step = (key: PropertyKey, value: unknown): Untyped => {
    if (String(key) !== first) return value
    return rest.length === 0 ? undefined : without(value, rest.join('.'))
  }
  // A proxy of `real` itself could not hide a read-only member.
  const view = new Proxy(typeof real === 'function' ? class {}.bind(undefined) : {}, {
    get(_, key, receiver) {
      const value = Reflect.get(real, key, receiver === view ? real : receiver)
      const isMethod = typeof value === 'function' && !/^[A-Z]|^constructor$/.test(String(key))
      return step(key, isMethod ? value.bind(real) : value)
    },
    has: (_, key) => key !== path && key in real,
    ownKeys: () => Reflect.ownKeys(real).filter((key) => String(key) !== path),
    getPrototypeOf: () => Object.getPrototypeOf(real),
    apply: (_, self, args) => step('()', Reflect.apply(real, self, args)),
    construct: (_, args, type) => step('()', Reflect.construct(real, args, type)),
  }) as object
  return view
}

const under = (owner: string, ...members: string[]): string[] => members.map((member) => `${owner}.${member}`)

/** Matches a refusal that names the last step of `path`. */
function naming(path: string): RegExp {
  return new RegExp(`without \\S*${path.split('.').at(-1)!.replace('$', '\\$')}`)
}

test.each([
  ...under('createQueryRunner.()', 'transactionDepth', 'isTransactionActive', 'isReleased'),
  ...under('createQueryRunner.()', 'broadcaster.broadcast', 'manager.connection'),
  ...under('createQueryRunner.().broadcaster', 'broadcastBeforeInsertEvent', 'broadcastBeforeUpdateEvent'),
  'createQueryBuilder.().executeEntitiesAndRawResults',
  ...under('manager', 'save', 'remove', 'softRemove', 'recover', 'insert', 'upsert', 'merge'),
  'driver.master',
])('TypeORM without %s is refused', (path) => {
  const source = Object.assign(new DataSource({ type: 'postgres', url }), { isInitialized: true })
  Object.assign(source.driver, { master: {} })
  expect(() => typeorm(without(source, path), OPTIONS)).toThrow(naming(path))
})

test('an untested major version of TypeORM is refused', () => {
  const code = "exports.DataSource = class { isInitialized = true; options = { type: 'postgres' } }"
  const { DataSource } = fakePackage('typeorm', '2.0.0', code).exports
  expect(() => typeorm(new DataSource(), { name: 'a' })).toThrow('but got version 2.0.0')
})

test('an untested version of typeorm-transactional is refused', () => {
  const code = 'exports.Driver = class Driver { get() {} set() {} run() {} }'
  const { Driver } = fakePackage('typeorm-transactional', '0.7.0', code).exports
  expect(() => joinTransactional(new Driver())).toThrow('but got version 0.7.0')
})

test.each(['get', 'set', 'run'])('typeorm-transactional without %s is refused', (path) => {
  // Initializing the real library would patch TypeORM for other tests.
  expect(() => joinTransactional(without({ get() {}, set() {}, run() {} }, path))).toThrow('needs the result of')
})

test.each([
  ...under('connectionManager', 'connect', 'getConnection', 'releaseConnection', 'destroyConnection'),
  ...under('connectionManager', 'config.pool', 'dialect.supports', 'lib.Pool'),
  ...under('constructor.Model', 'prototype._initValues', '()._previousDataValues', '()._changed', '()._options'),
  ...under('constructor.Transaction.()', 'prepareEnvironment', 'sequelize', 'options', 'parent', 'id', 'name'),
])('Sequelize without %s is refused', (path) => {
  expect(() => postgres(without(new Sequelize(url), path), OPTIONS)).toThrow(naming(path))
})

const wrapMongoose = (path: string) => () => mongooseDatabase(without(mongoose.connection, `base.${path}`), OPTIONS)

test.each([
  'Collection.prototype._getCollection',
  'Model.prototype.$save',
  ...under('Document.prototype', '$__buildDoc', '$set', '$get'),
  ...under('Document.()', '$isNew', '$__', '_doc'),
  ...under('Document.().$__', 'activePaths', 'isDeleted', 'version', 'inserting', 'primitiveAtomics', 'populated'),
  ...under('Document.()._doc.list', '$atomics', '__array', '__array.0.$isSubdocument', '__array.0.__index'),
])('Mongoose without %s is refused', (path) => {
  expect(wrapMongoose(path)).toThrow(naming(path))
})

test('Mongoose without the getter of paths is refused', () => {
  expect(wrapMongoose('Document.prototype.Symbol(mongoose#Document#get)')).toThrow('without the getter of paths')
})

test.each([
  'getContext',
  ...under('getUnitOfWork.()', 'getIdentityMap', 'getPersistStack', 'getRemoveStack', 'getOrphanRemoveStack'),
  ...under('getUnitOfWork.()', 'getChangeSets', 'getCollectionUpdates'),
  ...under('getDriver.().getConnection.()', 'getClient', 'getNativeClient', 'createKyselyDialect'),
])('MikroORM without %s is refused', async (path) => {
  const { em } = await newMikroOrm()
  await expect(mikroOrm({ em: without(em, path) }, OPTIONS)).rejects.toThrow(naming(path))
})

test.each(['__meta.props', '__helper.__initialized'])('MikroORM whose entities lack %s is refused', async (path) => {
  const orm = await newMikroOrm()
  for (const metadata of orm.getMetadata()) metadata.prototype = without(Object.create(metadata.prototype), path)
  await expect(mikroOrm(orm, OPTIONS)).rejects.toThrow(naming(path))
})

test.each(['6.6.0', '8.0.0'])('MikroORM %s is refused, unless the instance is of another copy', async (version) => {
  const code = 'export class MikroORM { em = { getDriver() {}, getUnitOfWork: () => ({}) } }'
  const { project, exports } = fakePackage('@mikro-orm/core', version, code, 'module')
  const cwd = vi.spyOn(process, 'cwd').mockReturnValue(project)
  onTestFinished(() => cwd.mockRestore())
  const orm = new exports.MikroORM()
  await expect(mikroOrm(orm, OPTIONS)).rejects.toThrow(`but got version ${version}. Install version 7`)
  // This one reaches the shape check.
  await expect(mikroOrm({ ...orm }, OPTIONS)).rejects.toThrow(/but got another version.*Install version 7/)
})

async function newMikroOrm(): Promise<MikroORM> {
  const entities = [new EntitySchema({ name: 'Sample', properties: { id: { type: 'integer', primary: true } } })]
  const orm = await MikroORM.init({ entities, clientUrl: url })
  onTestFinished(() => orm.close())
  return orm
}

test.each([
  '_clientVersion',
  '_originalClient._createPrismaPromise',
  ...under('_requestHandler.dataloader.options', 'batchBy', 'singleLoader', 'batchLoader'),
  ...under('_engine', 'start', 'request', 'requestBatch', 'transaction'),
  '_engineConfig.adapter',
])('Prisma without %s is refused', (path) => {
  const client = new PrismaClient({ adapter: new PrismaPg({ connectionString: url }) })
  expect(() => protectPrisma(without(client, path))).toThrow('needs a client of Prisma 7')
})
