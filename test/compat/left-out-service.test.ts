import { expect, onTestFinished, test, vi } from 'vitest'
import { NEVER_MS } from '../../lab/support/base/never.ts'
import { silentLogger } from '../../src/base/index.ts'
import { Concordat } from '../../src/client/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import { joiningOf } from '../joining/joining.support.ts'
import { testPool } from '../support/fixtures.support.ts'
import { until } from '../support/waiting.support.ts'
import { Bookings } from './bookings.support.ts'
import { MixedFleet } from './mixed-fleet.support.ts'

test('a fleet of the previous release, whose leader is killed, passes a commit in one phase on to a service that was left out', {
  tags: ['slow', 'mariadb', 'previous-release'],
}, async () => {
  const bookings = await Bookings.start()
  const fleet = await MixedFleet.start('previous', bookings)
  const flights = postgres(testPool({ connectionString: bookings.urls.flights }), { name: 'flights' })
  const concordat = new Concordat({ coordinators: fleet.addresses, timeoutMs: NEVER_MS })
  onTestFinished(() => concordat.close())
  const joins = await joiningOf(
    { addresses: fleet.addresses, cluster: 'upgrade' },
    { resources: [flights], timeoutMaxMs: NEVER_MS, logger: { ...silentLogger } },
  )
  const warning = vi.spyOn(process, 'emitWarning')
  onTestFinished(() => warning.mockRestore())
  const book = (id: string) => flights.query('insert into bookings values ($1)', [id])

  const txid = await concordat.transaction(async (tx) => {
    await book(tx.txid)
    const call = tx.call(({ ticket }) => joins.run(ticket, () => book('service')).then(() => Promise.reject('lost')), {
      optional: true,
    })
    await expect(call).rejects.toBe('lost')
    await fleet.stop((await fleet.leader()).node, 'SIGKILL')
    return tx.txid
  })

  await until('the service has rolled its call back', () => joins.openCount === 0)
  expect(await bookings.databasesWith(txid)).toEqual(['flights'])
  expect(await bookings.databasesWith('service')).toEqual([])
  expect(await concordat.outcome(txid)).toBe('committed')
  expect(await fleet.leader()).toMatchObject({ transactions: { decided: 0, heuristics: 0 } })
  expect(warning).not.toHaveBeenCalledWith(expect.stringContaining('do not know the database'), expect.anything())
  expect(fleet.errors()).toEqual([])
})
