import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { memoryNetwork } from '../../../../lab/fakes/memory-network.ts'
import { TXIDS, txidOf } from '../../../../lab/support/base/txids.ts'
import { fresh, settle, type TestParticipant } from '../../../../lab/support/kv/participant.ts'
import { parseClusterId, systemClock } from '../../../base/index.ts'
import type { Listener } from '../../../protocol/wire/index.ts'
import { KV_LISTENER_LIMITS, KvBranchRegistry, KvSession } from '../server/index.ts'
import { listenForKv } from '../server/kv-listener.ts'
import { type KvChannel, KvConnectionLostError } from './channel.ts'
import { KeyValueStore } from './key-value-store.ts'
import { LocalChannel } from './local-channel.ts'
import { RemoteChannel } from './remote-channel.ts'

const PORT = 7500
const clusterId = parseClusterId('trips')
const shared = { name: 'stock', clusterId, clock: systemClock }

let at: TestParticipant
let branches: KvBranchRegistry
let listener: Listener
let network: ReturnType<typeof memoryNetwork>

beforeEach(async () => {
  at = await fresh()
  network = memoryNetwork()
  branches = new KvBranchRegistry({ ...shared, kv: at.kv, limits: KV_LISTENER_LIMITS, status: () => ({}) })
  const place = { network, host: 'kv', port: PORT, tls: undefined }
  const logger = { info() {}, warn() {} }
  listener = await listenForKv({ ...place, branches, incarnation: 1, logger })
})
afterEach(async () => {
  branches.close()
  await listener.close()
})

function storeOver(channel: KvChannel, timeoutMs = 5_000): KeyValueStore {
  return new KeyValueStore({ name: 'stock', address: 'kv', channel, timeoutMs, settleMs: 1_000 })
}

const channels: [string, () => KvChannel][] = [
  [
    'over the network',
    () => new RemoteChannel({ name: 'stock', host: 'kv', port: PORT, tls: undefined, clusterId, network }),
  ],
  ['in the same process', () => new LocalChannel('stock', new KvSession(branches))],
]

describe.each(channels)('a store %s that was closed', (_, open) => {
  test('says so to every call, at once, and nothing is sent', async () => {
    const store = storeOver(open())
    await store.put('a', 1)
    await store.close()
    let hasWaited = false
    setImmediate(() => {
      hasWaited = true
    })
    const ticket = { cluster: clusterId, txid: TXIDS[0]!, branch: 0 as never, timeoutMs: 5_000 }
    const calls = [
      () => store.get('a'),
      () => store.scan(),
      () => store.put('a', 2),
      () => store.delete('a'),
      () => store.compareAndSet('a', 1, 2),
      () => store.begin(ticket, new AbortController().signal),
    ]
    for (const call of calls) {
      await expect(call()).rejects.toMatchObject({ code: 'KV_CLOSED', retryable: false, participant: 'stock' })
    }
    expect(await store.settle(TXIDS[0]!, 5_000)).toBe('unknown')
    expect(hasWaited, 'all calls end within one turn of the event loop').toBe(false)
    expect(await at.kv.get('a')).toBe(1)
    await store.close()
  })

  test('tells a caller that waits for the answer of a read that it was closed', async () => {
    await at.kv.begin(txidOf(0)).put('held', 1)
    const store = storeOver(open())
    const reading = store.get('held').catch((error: unknown) => error)
    await settle()
    await store.close()
    expect(await reading).toMatchObject({ code: 'KV_CLOSED' })
  })
})

test('a read whose connection is lost again and again ends in time', async () => {
  const connection = { isOpen: true, clusterId, call: () => Promise.reject(new KvConnectionLostError('it was lost')) }
  const store = storeOver({ connection: async () => connection, close: async () => {} }, 100)
  await expect(store.get('a')).rejects.toMatchObject({ code: 'KV_UNAVAILABLE', retryable: true })
})
