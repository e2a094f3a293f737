import { onTestFinished } from 'vitest'
import { parseBranchId, parseClusterId, silentLogger, systemClock, type Txid } from '../../src/base/index.ts'
import { Background, JoinedTransaction } from '../../src/client/index.ts'
import type { AnyResource } from '../../src/databases/sql/index.ts'

export const SECRET = 'a secret that tests share'

/** A call that has joined a transaction of the fleet `shop`, without a middleware. What it has not prepared is rolled back with the test. */
export function joinedCall(txid: Txid, resources: readonly AnyResource<unknown>[]): JoinedTransaction {
  const shared = { clock: systemClock, random: Math.random, logger: silentLogger }
  const [timeoutMs, background] = [60_000, new Background(shared)]
  const call = { cluster: parseClusterId('shop'), recovery: undefined, txid, call: 1, numbers: [parseBranchId(63)] }
  const joined = new JoinedTransaction(
    { ...call, timeoutMs, expiresMs: Date.now() + timeoutMs, written: [] },
    { ...shared, name: 'shop', resources, secret: SECRET, lockTimeoutMs: timeoutMs, background },
  )
  onTestFinished(async () => {
    joined.hungUp()
    await background.idle(timeoutMs)
  })
  return joined
}
