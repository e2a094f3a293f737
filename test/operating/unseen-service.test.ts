import { expect, onTestFinished, test } from 'vitest'
import { Concordat, service, TransactionAbortedError } from '../../src/client/index.ts'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { Fleet } from '../support/fleet.support.ts'

test('branches in a service that does not answer are reported neither as ended nor as absent', {
  tags: ['slow'],
}, async () => {
  const [port] = await freePorts(1)
  const fleet = await Fleet.start({
    size: 1,
    config: { participants: [{ name: 'wallet', url: `http://127.0.0.1:${port}` }] },
  })
  const concordat = new Concordat({ coordinators: fleet.addresses, cluster: fleet.cluster })
  onTestFinished(() => concordat.close())
  const before = await fleet.operator('in-doubt')
  expect(before.code).toBe(1)
  expect(before.stdout).toMatch(/^No branch is in doubt in the places that could be read\. Could not read: wallet$/m)
  let txid = ''
  const work = concordat.transaction({ timeoutMs: 5_000 }, async (tx) => {
    txid = tx.txid
    await tx.enlist(service('wallet'))
  })
  await expect(work).rejects.toBeInstanceOf(TransactionAbortedError)
  const inDoubt = await fleet.operator('in-doubt')
  expect(inDoubt.code).toBe(1)
  expect(inDoubt.stdout).toMatch(new RegExp(`^${txid} +0 +wallet .* aborted +\\?$`, 'm'))
  const settle = await fleet.operator('settle', txid)
  expect(settle.stdout).toMatch(/^0 +wallet .*unknown: could not be read/m)
})
