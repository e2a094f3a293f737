// @module-tag slow
import { expect, onTestFinished, test } from 'vitest'
import { Concordat } from '../../src/client/index.ts'
import type { InDoubtAnswer } from '../../src/coordinator/admin-api/index.ts'
import { Brake, KvProcess } from '../participants/key-value.support.ts'
import { Fleet } from '../support/fleet.support.ts'
import { until } from '../support/waiting.support.ts'

async function answered(fleet: Fleet): Promise<{ readonly code: number | null; readonly found: InDoubtAnswer }> {
  const { code, stdout } = await fleet.operator('in-doubt', '--json')
  return { code, found: JSON.parse(stdout) as InDoubtAnswer }
}

test('a branch in doubt in a key-value store is listed with what it blocks, also while the participant is away', async () => {
  const fleet = await Fleet.start({ isSteady: true })
  const concordat = new Concordat({ coordinators: fleet.addresses })
  onTestFinished(() => concordat.close())
  const stock = await KvProcess.start(fleet, 'stock')
  const brake = await Brake.start(fleet)
  const store = stock.store()
  await until('the leader knows the stock', async () => (await answered(fleet)).found.resources.length === 2)

  const quiet = await fleet.operator('in-doubt')
  expect(quiet, 'a fleet without databases is none that is broken').toMatchObject({ code: 0, stderr: '' })
  expect(quiet.stdout).toMatch(/^No branch is in doubt\.\n/)
  expect(quiet.stdout).toMatch(/^stock +participant +0 +- +- +0 +ok$/m)
  expect(quiet.stdout).toMatch(/^No databases are configured \(`resources`\)\. That is fine while/m)

  let txid = ''
  const transaction = concordat.transaction({ timeoutMs: 60_000 }, async (tx) => {
    txid = tx.txid
    await brake.work((await tx.enlist(brake.service)).ticket())
    await (await tx.enlist(store)).put('stock/pears', 1)
  })
  await stock.inDoubt(1)
  let isRead = false
  // A read waits for ten seconds at most, and on a busy machine the command may come later.
  const read = async (): Promise<void> => {
    while (!isRead) await store.get('stock/pears').catch(() => {})
  }
  void read()
  await until('the reader waits for it', async () => (await stock.status())?.inDoubt[0]?.blocksCount === 1)
  const listed = await fleet.operator('in-doubt')
  expect(listed).toMatchObject({ code: 0, stderr: '' })
  expect(listed.stdout).toMatch(new RegExp(`^${txid} +1 +stock +[\\d.]+ m?s +preparing +1 transaction, 1 lock$`, 'm'))

  isRead = true
  await stock.kill()
  brake.release()
  await transaction
  await until('the leader sees that it is away', async () => {
    const { participants } = await fleet.leader()
    return participants?.some(({ name, instances }) => name === 'stock' && instances === 0)
  })
  const away = await fleet.operator('in-doubt')
  expect(away).toMatchObject({ code: 1, stderr: '' })
  expect(away.stdout).toMatch(new RegExp(`^${txid} +1 +stock +< .* committed +\\?$`, 'm'))
  expect(away.stdout).toMatch(/^stock +participant +\? .* no instance is connected/m)
  expect(away.stdout).not.toContain('No branch is in doubt.')
  const known = await fleet.operator('settle', txid)
  expect(known.code).toBe(1)
  expect(known.stdout).toMatch(/^1 +stock .*unknown: could not be read/m)
  expect(known.stdout).toMatch(/^Only stock can end its branch/m)
  expect(known.stdout, 'nothing can be forced').not.toContain('To commit a branch')
  const forced = await fleet.operator('settle', txid, '--branch', '1', '--commit', '--yes', '--reason', 'why')
  expect(forced).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('belongs to stock, and only stock can end it'),
  })

  const status = await until('the decision is late', async () => {
    const { stdout } = await fleet.operator('status')
    return stdout.includes('has not acknowledged') && stdout
  })
  expect(status).toMatch(/^stock has not acknowledged a decision for [\d.]+ s: its branches keep their locks/m)
  expect(status, 'nothing is wrong with a fleet that has no databases').not.toContain(
    'No databases are configured on the leader',
  )

  await stock.restart()
  await until('it has heard of it', async () => {
    const { code, found } = await answered(fleet)
    return code === 0 && found.branchCount === 0
  })
  expect(await store.get('stock/pears')).toBe(1)
})
