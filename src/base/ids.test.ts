import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { executionIn, isExecution, makeGid, makeTxid, parseBranchId, parseClusterId, parseGid, slotOf } from './ids.ts'

test('the gid of an execution keeps its slot, fits in 64 bytes, and is read back', async () => {
  const [cluster, txid] = [parseClusterId('twelve-chars'), makeTxid(1, new Uint8Array(10))]
  const random = fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true })
  await fc.assert(
    fc.property(fc.integer({ min: 0, max: 63 }), random, (slot, fraction) => {
      const branch = executionIn(parseBranchId(slot), fraction)
      const gid = makeGid(cluster, txid, branch)
      expect([isExecution(branch), isExecution(slot), slotOf(branch)]).toEqual([true, false, slot])
      expect(gid.length).toBeLessThanOrEqual(64)
      expect(parseGid(gid)).toEqual({ cluster, txid, branch })
    }),
    { examples: [[63, 1 - 2 ** -53]] },
  )
})
