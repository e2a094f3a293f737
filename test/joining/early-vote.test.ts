// @module-tag slow
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { MemoryDisk } from '../../lab/fakes/memory-disk.ts'
import { NEVER_MS } from '../../lab/support/base/never.ts'
import { SECRET } from '../../lab/support/joined-call.ts'
import { silentLogger, systemClock } from '../../src/base/index.ts'
import { Concordat, service, type Transaction } from '../../src/client/index.ts'
import { httpParticipant } from '../../src/participant/http/index.ts'
import { until } from '../support/waiting.support.ts'
import { joiningOf, LoneCoordinator, Places, serve } from './joining.support.ts'

let places: Places
beforeAll(async () => {
  places = await Places.start()
})
afterAll(() => places.close())

// A service that ignores the mark is protected by the coordinators, if they have seen its branch before it was due.
test.for([
  ['heeds', 1],
  ['heeds', 2],
  ['ignores', 1],
  ['ignores', 2],
] as const)(
  'P1: below a failed optional call, a service that %s the ticket’s mark and votes early does not commit (%i branches)',
  async ([behavior, branches]) => {
    const ends: string[] = []
    let skippedMs = 0
    const clock = Object.create(systemClock, { monotonicMs: { value: () => systemClock.monotonicMs() + skippedMs } })
    const handlers = { prepare() {}, commit: () => void ends.push('commit'), abort: () => void ends.push('abort') }
    const payments = await httpParticipant(
      { name: 'payments', cluster: 'test', journal: '/journal', credentials: { secret: SECRET }, ...handlers },
      { disk: new MemoryDisk(), clock },
    )
    onTestFinished(() => payments.close())
    let lists = 0
    const listener = payments.node()
    const url = await serve((request, response) => {
      if (request.method === 'GET') response.on('finish', () => lists++)
      listener(request, response)
    })
    const fleet = await LoneCoordinator.start(places, {
      resolver: { scanMs: 100, graceMs: 100 },
      participants: [{ name: 'payments', url, secret: SECRET }],
    })
    onTestFinished(() => fleet.stop())
    const joins = await joiningOf(fleet, { resources: [places.stock], logger: { ...silentLogger } })
    const concordat = new Concordat({ coordinators: fleet.addresses, secret: SECRET })
    onTestFinished(() => concordat.close())

    const txid = await concordat.transaction(async (tx) => {
      for (let count = 0; count < branches; count++)
        await (await tx.enlist(places.stock)).query('insert into entries values ($1)', [crypto.randomUUID()])
      const call = tx.call(
        async ({ ticket, report }) => {
          const result = await joins.run(ticket, async (joined) => {
            const own = (await joined!.enlist(service('payments'))).ticket()
            await payments.work(own, () => {})
            await payments.vote(behavior === 'heeds' ? own : own.replace(/;0(\d+)$/, ';$1'))
            throw new Error('the handler has failed')
          })
          report(result.report)
        },
        { optional: true },
      )
      await expect(call).rejects.toMatchObject({ reason: 'callFailed' })
      return tx.txid
    })
    await until(
      'the commit is finished',
      async () => (await concordat.outcome(txid)) === 'committed' && fleet.decided === 0,
    )
    const before = lists
    if (behavior === 'ignores') await until('the coordinator has seen the branch', () => lists > before)
    else expect(payments.open()).toMatchObject([{ state: 'joined' }])
    skippedMs = NEVER_MS
    await until('the branch has ended', () => ends.length > 0)
    expect(ends).toEqual(['abort'])
  },
)

test('a joined handler warns of a service that votes in its response although the ticket forbids it', async () => {
  const warning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warning.mockRestore())
  const fleet = await LoneCoordinator.start(places)
  onTestFinished(() => fleet.stop())
  const joins = await joiningOf(fleet, { resources: [places.stock] })
  const concordat = new Concordat({ coordinators: fleet.addresses, secret: SECRET })
  onTestFinished(() => concordat.close())
  const enlistVoter = async (tx: Transaction, name: string) => {
    const branch = await tx.enlist(service(name))
    branch.answered({ 'concordat-vote': `${branch.ticket().split(';')[0]};commit;${'0'.repeat(64)}` })
  }

  const work = concordat.transaction(async (tx) => {
    await enlistVoter(tx, 'direct')
    await tx.call(async ({ ticket, report }) =>
      report((await joins.run(ticket, (own) => enlistVoter(own!, 'old'))).report),
    )
    throw new Error('enough')
  })
  await expect(work).rejects.toThrow('enough')
  const messages = warning.mock.calls.map(([message]) => String(message)).filter((each) => each.includes('voted'))
  expect(messages).toEqual([expect.stringContaining('"old"')])
})
