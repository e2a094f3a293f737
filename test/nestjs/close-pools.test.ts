import 'reflect-metadata'
import * as onMysql from '@mikro-orm/mysql'
import * as onPostgres from '@mikro-orm/postgresql'
import pg from 'pg'
import { Sequelize } from 'sequelize'
import { DataSource } from 'typeorm'
import { expect, onTestFinished, test } from 'vitest'
import { ScriptedCoordinators } from '../../lab/support/client/scripted-coordinators.ts'
import { Concordat } from '../../src/client/index.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import { ConcordatModule } from '../../src/exports/nestjs.ts'
import { mikroOrm } from '../../src/integrations/mikro-orm/index.ts'
import { typeorm } from '../../src/integrations/typeorm/index.ts'
import { ormWorld } from '../integrations/orm-world.support.ts'
import { startApplication } from './application.support.ts'

const { url, onEachServer } = ormWorld()

async function shutDown(database: unknown): Promise<void> {
  const concordat = Concordat.over(new ScriptedCoordinators())
  const imports = [ConcordatModule.forRoot({ concordat, participants: { database }, closePools: true })]
  await (await startApplication({ imports })).close()
}

test.for([false, true])(
  'closePools ends the pool in the option settle (already ended: %s)',
  { tags: ['slow'] },
  async (isEnded) => {
    const open = () => new pg.Pool({ connectionString: url('postgres') })
    const [pool, settle] = [open(), open()]
    const database = postgres(pool, { name: 'orders', settle })
    await settle.query('select 1')
    if (isEnded) await settle.end()
    await shutDown(database)
    expect([pool.ended, settle.ended]).toEqual([true, true])
  },
)

onEachServer('closePools', (server) => {
  test('closes the pool of Sequelize, which may be closed again', async () => {
    const sequelize = new Sequelize(url(server), { logging: false })
    onTestFinished(() => sequelize.close())
    const database = (server === 'postgres' ? postgres : mysql)(sequelize, { name: 'orders' })
    await sequelize.query('select 1')
    await shutDown(database)
    await expect(sequelize.query('select 1')).rejects.toThrow(/closed/)
  })

  test.for(['before', 'after'])('closes the pool of TypeORM, whose own module does that %s it', async (when) => {
    const source = new DataSource({ type: server === 'postgres' ? 'postgres' : 'mysql', url: url(server) })
    const database = typeorm(await source.initialize(), { name: 'orders' })
    if (when === 'before') await source.destroy()
    await shutDown(database)
    await expect(source.query('select 1')).rejects.toThrow()
    if (when === 'after') await source.destroy()
  })

  test('closes the pool of MikroORM, which may be closed again', async () => {
    const { MikroORM } = (server === 'postgres' ? onPostgres : onMysql) as typeof onPostgres
    const orm = await MikroORM.init({
      clientUrl: url(server),
      entities: [],
      discovery: { warnWhenNoEntities: false },
    })
    onTestFinished(() => orm.close())
    const database = await mikroOrm(orm, { name: 'orders' })
    await orm.em.execute('select 1')
    await shutDown(database)
    expect(await orm.isConnected()).toBe(false)
  })
})
