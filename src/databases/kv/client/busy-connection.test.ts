import { expect, onTestFinished, test } from 'vitest'
import { memoryNetwork } from '../../../../lab/fakes/memory-network.ts'
import { fresh, settle, type TestParticipant } from '../../../../lab/support/kv/participant.ts'
import { makeTxid, parseBranchId, parseClusterId, systemClock, type Txid } from '../../../base/index.ts'
import { KV_LISTENER_LIMITS, KvBranchRegistry } from '../server/index.ts'
import { listenForKv } from '../server/kv-listener.ts'
import type { KvAnswer, KvRequest } from '../wire/index.ts'
import { KvError } from './errors.ts'
import type { KeyValueBranch } from './key-value-branch.ts'
import { KeyValueStore } from './key-value-store.ts'
import { RemoteChannel } from './remote-channel.ts'

const PORT = 7500
/** The limit of one connection. */
const CROWD = 1_000
const clusterId = parseClusterId('trips')
const shared = { name: 'stock', clusterId, clock: systemClock }

interface Place {
  readonly at: TestParticipant
  readonly store: KeyValueStore
}

async function overTheNetwork(): Promise<Place> {
  const at = await fresh()
  const network = memoryNetwork()
  const branches = new KvBranchRegistry({ ...shared, kv: at.kv, limits: KV_LISTENER_LIMITS, status: () => ({}) })
  const place = { network, host: 'kv', port: PORT, tls: undefined }
  const logger = { info() {}, warn() {} }
  const listener = await listenForKv({ ...place, branches, incarnation: 1, logger })
  const channel = new RemoteChannel({ name: 'stock', ...place, clusterId })
  onTestFinished(async () => {
    await channel.close()
    branches.close()
    await listener.close()
  })
  return { at, store: new KeyValueStore({ name: 'stock', address: 'kv', channel, timeoutMs: 5_000 }) }
}

function begin(store: KeyValueStore): Promise<KeyValueBranch> {
  const txid = makeTxid(Date.now(), crypto.getRandomValues(new Uint8Array(10))) as Txid
  const ticket = { cluster: clusterId, txid, branch: parseBranchId(0), timeoutMs: 30_000 }
  return store.begin(ticket, new AbortController().signal)
}

/** One branch holds a key, and `size` others wait for it. */
async function crowd(store: KeyValueStore, size: number) {
  const holder = await begin(store)
  await holder.put('hot', 1)
  const branches = await Promise.all(Array.from({ length: size }, () => begin(store)))
  const waiting = branches.map((branch) => branch.get('hot').catch((error: unknown) => error))
  await settle()
  return { holder, waiting }
}

test('P7: the commit that a connection full of waiting transactions waits for is carried out', async () => {
  const { store } = await overTheNetwork()
  const { holder, waiting } = await crowd(store, CROWD)
  await expect(store.get('cold')).rejects.toMatchObject({ code: 'KV_BUSY' })
  expect(await store.commitOnePhase(holder, 2_000)).toEqual({ kind: 'committed' })
  expect(new Set(await Promise.all(waiting))).toEqual(new Set([1]))
})

test('P8: a commit that was not sent is an abort, known as such, and its branch is told', async () => {
  const asked: string[] = []
  const busy = new KvError('stock', { code: 'KV_BUSY', message: 'too much', retryable: true })
  const connection = {
    isOpen: true,
    clusterId,
    call: async ({ kind }: KvRequest): Promise<KvAnswer> => {
      asked.push(kind)
      if (kind === 'commit') throw busy
      return { kind: 'done' }
    },
  }
  const channel = { connection: async () => connection, close: async () => {} }
  const store = new KeyValueStore({ name: 'stock', address: 'kv', channel, timeoutMs: 5_000 })
  expect(await store.commitOnePhase(await begin(store), 2_000)).toEqual({ kind: 'aborted', cause: busy })
  expect(asked).toEqual(['begin', 'commit', 'abort'])
})

test('P8: a commit after the application closed the store is an abort, for its connection ended before', async () => {
  const { at, store } = await overTheNetwork()
  const branch = await begin(store)
  await branch.put('a', 1)
  await store.close()
  const lost = { code: 'KV_BRANCH_LOST', retryable: true }
  expect(await store.commitOnePhase(branch, 2_000)).toMatchObject({ kind: 'aborted', cause: lost })
  await expect.poll(() => at.kv.transactions).toBe(0)
})
