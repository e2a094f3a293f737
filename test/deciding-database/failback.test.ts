import { afterAll, expect, test } from 'vitest'
import { claimedTxid, Servers } from './deployment.support.ts'

const servers = new Servers()
afterAll(() => servers.close())

// The servers of an asynchronous pair take turns, and each keeps its id when it is rebuilt from the other.
test('P9: a commit that a failover may have lost is not presumed aborted after the failback', {
  tags: ['slow', 'mariadb'],
}, async () => {
  const app = await servers.deployment('MariaDB')
  const moveTo = async (serverId: number) => {
    await app.flights.query(`SET GLOBAL server_id = ${serverId}`)
    // Only new sessions see the new id.
    return app.replica()
  }
  const first = await moveTo(1)
  const txid = await claimedTxid(first)
  await first.book(1)
  await first.concordat.close()
  await app.leavePrepared(txid, 2)

  const second = await moveTo(2)
  await second.book(3)
  await second.concordat.close()

  const { concordat, book } = await moveTo(1)
  expect(await concordat.outcome(txid, { presumeAbort: 'always' })).toBe('unknown')
  expect((await concordat.resolve()).inDoubt).toMatchObject([{ txid, reason: 'otherHistory' }])
  await book(4)
  expect(await app.bookings()).toEqual([
    [1, 3, 4],
    [1, 3, 4],
  ])
})
