// @module-tag slow
import promiseMysql, { type Pool } from 'mysql2/promise'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { CONTRACT_CLUSTER, newIdentity } from '../../../lab/contracts/resource.contract.ts'
import { eachProduct } from '../../../lab/support/databases/products.ts'
import { makeGid, systemClock } from '../../base/index.ts'
import { type LocalServer, LocalServers } from '../../demo/local-databases/index.ts'
import { mysql, mysqlFromUrl } from './index.ts'

eachProduct((product) => {
  const servers = new LocalServers()
  let server: LocalServer
  let admin: Pool
  beforeAll(async () => {
    server = await product.start(servers)
    admin = promiseMysql.createPool({ uri: server.url(), connectionLimit: 2 })
    await admin.query('create table seats (id int)')
    await admin.query('create database elsewhere')
    await admin.query('create user poor')
    await admin.query('grant select, insert, update, delete on app.seats to poor')
    if (product.name === 'MySQL') await admin.query('grant xa_recover_admin on *.* to poor')
  })
  afterAll(async () => {
    await admin?.end()
    await servers.close()
  })

  function poolOf(more: object = {}, user = 'root'): Pool {
    const url = new URL(server.url())
    url.username = user
    const pool = promiseMysql.createPool({ uri: url.href, connectionLimit: 3, ...more })
    onTestFinished(() => pool.end())
    return pool
  }

  test('coordinators can look for lost branches, whatever clock the database was given', async () => {
    const { inDoubt } = mysql(poolOf(), { name: 'hotels', clock: { ...systemClock } })
    expect(await inDoubt.witnesses?.serverRun()).toBeDefined()
  })

  async function coordinators(user = 'root', database = 'app') {
    const url = new URL(server.url(database))
    url.username = user
    const resource = await mysqlFromUrl(url.href, { name: 'hotels' })
    onTestFinished(() => resource.inDoubt.close())
    return resource
  }

  /** A branch that wrote a row and is prepared. */
  async function prepared(pool: Pool, options = {}) {
    const identity = newIdentity()
    const branch = await mysql(pool, { name: 'hotels', ...options }).begin(identity)
    await branch.session.query('insert into app.seats values (1)')
    const vote = await branch.prepare()
    expect(vote).toMatchObject({ kind: 'commit' })
    return { identity, branch, token: vote.kind === 'commit' ? vote.evidence : undefined }
  }

  test('a user that may not create the table is refused, unless it goes without rows', async () => {
    const refusal = { code: 'RESOURCE_MISCONFIGURED', message: expect.stringContaining('witness: false') }
    await expect(prepared(poolOf({}, 'poor'))).rejects.toMatchObject(refusal)
    const { branch, token } = await prepared(poolOf({}, 'poor'), { witness: false })
    await branch.commit()
    expect(token).toBeUndefined()
    const resource = await coordinators('poor')
    expect(await resource.check()).toMatchObject([{ severity: 'warning', what: 'witnessOff' }])
    expect(await resource.inspection!.examine()).toContainEqual(
      expect.objectContaining({ level: 'warning', what: 'witnessOff' }),
    )
  })

  test('a user that lacks privileges on a configured table is told what to grant', async () => {
    const advice = expect.stringMatching(/guarded.*Grant SELECT, INSERT, UPDATE, DELETE and CREATE/)
    const misconfigured = { code: 'RESOURCE_MISCONFIGURED', message: advice }
    const resource = mysql(poolOf({}, 'poor'), { name: 'hotels', witness: 'guarded' })
    await expect(resource.begin(newIdentity())).rejects.toMatchObject(misconfigured)
    expect(await resource.check()).toMatchObject([{ severity: 'fatal', what: 'refused', message: advice }])
    await mysql(poolOf(), { name: 'hotels', witness: 'guarded' }).check()
    await admin.query('grant select on app.guarded to poor')
    const branch = await resource.begin(newIdentity())
    await branch.session.query('insert into seats values (1)')
    expect(await branch.prepare()).toMatchObject({ kind: 'abort', cause: misconfigured })
  })

  test('without an option every branch leaves a row, and the coordinators prove its end, whatever database they look from', async () => {
    const [committed, aborted] = [await prepared(poolOf()), await prepared(poolOf())]
    await committed.branch.commit()
    await aborted.branch.abort()
    for (const database of ['app', 'elsewhere']) {
      const { inDoubt } = await coordinators('root', database)
      expect(await inDoubt.evidence(committed.identity, committed.token)).toBe('committed')
      expect(await inDoubt.evidence(aborted.identity, aborted.token)).toBe('aborted')
    }
    const { inDoubt } = await coordinators('root', 'elsewhere')
    await inDoubt.forgetEvidence(CONTRACT_CLUSTER, Date.now() + 1_000)
    expect(await inDoubt.evidence(committed.identity, committed.token)).toBe('none')
    // The mark of what is forgotten follows the rows, not a clock that is ahead.
    const later = await prepared(poolOf())
    await inDoubt.forgetEvidence(CONTRACT_CLUSTER, Date.now() - 1)
    await later.branch.abort()
    expect(await inDoubt.evidence(later.identity, later.token)).toBe('aborted')
  })

  test('old rows are deleted beside the locked row of an orphan, and are not missed afterwards', async () => {
    const pool = poolOf()
    const gids = []
    for (let count = 0; count < 5; count++) {
      const { branch, identity } = await prepared(pool)
      await branch.commit()
      gids.push(makeGid(identity.cluster, identity.txid, identity.branch))
    }
    const orphan = await prepared(pool)
    onTestFinished(async () => void (await orphan.branch.abort()))
    await admin.query('delete from concordat_witness where gid = ?', [`forgotten_${CONTRACT_CLUSTER}`])
    // Each database of a server sweeps the tables of all.
    const [{ inDoubt }, other] = [await coordinators(), await coordinators('root', 'elsewhere')]
    await Promise.all([inDoubt, other.inDoubt].map((each) => each.forgetEvidence(CONTRACT_CLUSTER, Date.now() + 1_000)))
    expect([await inDoubt.witnessed!(gids), await inDoubt.witnesses!.missing(gids, 'app.')]).toEqual([[], []])
  })

  test('a missing row proves nothing where it is not known which table the branch wrote to', async () => {
    const { branch, identity } = await prepared(poolOf(), { witness: 'proofs' })
    await branch.commit()
    expect(await (await coordinators()).inDoubt.evidence(identity, 'witness')).toBe('none')
  })

  test('a coordinator that may not read the rows finds no evidence, and continues', async () => {
    const { branch, identity, token } = await prepared(poolOf())
    await branch.commit()
    const { inDoubt } = await coordinators('poor')
    expect(await inDoubt.evidence(identity, token)).toBe('none')
    await inDoubt.forgetEvidence(CONTRACT_CLUSTER, Date.now())
  })

  test('a table that is dropped costs one transaction, and is made again', async () => {
    const resource = mysql(poolOf(), { name: 'hotels' })
    await (await resource.begin(newIdentity())).abort()
    await admin.query('drop table concordat_witness')
    for (const kind of ['abort', 'commit']) {
      const branch = await resource.begin(newIdentity())
      await branch.session.query('insert into seats values (1)')
      expect(await branch.prepare()).toMatchObject({ kind })
      await branch.abort()
    }
  })

  test('a running backup holds up no first branch: the table is looked for before it is made', async () => {
    await (await mysql(poolOf(), { name: 'hotels' }).begin(newIdentity())).abort()
    const backup = await admin.getConnection()
    const [begin, end] =
      product.name === 'MySQL'
        ? [['lock instance for backup'], 'unlock instance']
        : [['backup stage start', 'backup stage block_ddl'], 'backup stage end']
    for (const sql of begin) await backup.query(sql)
    try {
      const { branch } = await prepared(poolOf(), { witness: true })
      await branch.abort()
      expect(await (await coordinators()).check()).toEqual([])
    } finally {
      await backup.query(end)
      backup.release()
    }
  })

  test.each([
    { typeCast: false },
    { typeCast: (field: { string(): string }) => `<${field.string()}>` },
    { rowsAsArray: true, nestTables: true, namedPlaceholders: true, dateStrings: true },
    { supportBigNumbers: true, bigNumberStrings: true, decimalNumbers: true },
    { queryFormat: (sql: string) => sql.replaceAll('?', 'NULL') },
  ])('what the application tells its pool (%o) changes nothing of ours', async (options) => {
    const pool = poolOf(options)
    const resource = mysql(pool, { name: 'hotels' })
    expect(await resource.check()).toEqual([])
    const { branch, identity, token } = await prepared(pool)
    expect(await resource.inDoubt.list(CONTRACT_CLUSTER)).toMatchObject([identity])
    expect(await resource.inspection!.inDoubt(CONTRACT_CLUSTER)).toMatchObject({ foreign: { here: 0, elsewhere: 0 } })
    await branch.commit()
    expect(await resource.inDoubt.evidence(identity, token)).toBe('committed')
  })

  test('a session of a server that became read-only does not go back to its pool', async () => {
    await admin.query('create user app')
    await admin.query('grant all on app.* to app')
    if (product.name === 'MySQL') await admin.query('grant xa_recover_admin on *.* to app')
    const pool = poolOf({ connectionLimit: 1 }, 'app')
    const resource = mysql(pool, { name: 'hotels', witness: false })
    const idOf = async () => (await pool.query('select connection_id() as id'))[0]
    const before = await idOf()
    await admin.query('set global read_only = 1')
    const branch = await resource.begin(newIdentity())
    await expect(branch.session.query('insert into seats values (1)')).rejects.toMatchObject({ errno: 1290 })
    expect(await branch.prepare()).toMatchObject({ kind: 'abort' })
    await admin.query('set global read_only = 0')
    expect(await idOf()).not.toEqual(before)
  })

  test('a right that is granted later works without a restart', async () => {
    await admin.query('create user later')
    await admin.query('grant select on app.seats to later')
    const resource = await coordinators('later')
    await expect(resource.lockWaits!.list(['1'])).rejects.toThrow()
    await admin.query('grant process on *.* to later')
    if (product.name === 'MySQL') await admin.query('grant select on performance_schema.* to later')
    expect(await resource.lockWaits!.list(['1'])).toEqual([])
  })
})
