import { readFileSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { MUTUAL_TLS, pemFile } from '../../lab/support/certificates/index.ts'
import { Concordat } from '../../src/client/index.ts'
import { type KeyValueStore, kv } from '../../src/databases/kv/index.ts'
import { KvProcess } from '../participants/key-value.support.ts'
import { Fleet } from '../support/fleet.support.ts'
import { concordat } from '../support/program.support.ts'
import { until } from '../support/waiting.support.ts'

const pem = (name: string): Buffer => readFileSync(pemFile(name))

test('under mutual TLS a participant works for clients with a certificate of the fleet’s authority, and for no others', {
  tags: ['slow'],
}, async () => {
  const fleet = await Fleet.prepare({ config: { ...MUTUAL_TLS, participants: ['accounts'] } })
  fleet.startAll()
  const flags = ['ca', 'authority', 'cert', 'client', 'key', 'client-key']
  const signed = [0, 2, 4].flatMap((at) => [`--tls-${flags[at]}`, pemFile(`${flags[at + 1]}.pem`)])
  const accounts = await KvProcess.start(fleet, 'accounts', { tls: MUTUAL_TLS.tls }, signed)
  const tls = { ca: pem('authority.pem'), cert: pem('client.pem'), key: pem('client-key.pem') }
  const coordinators = ['status', '--coordinators', fleet.addresses.join(','), ...signed]
  await until('the leader knows it', async () => /accounts +1/.test((await concordat(coordinators)).stdout))

  const storeOf = (given: object): KeyValueStore => {
    const store = kv({ name: 'accounts', address: accounts.address, timeoutMs: 2_000, ...given })
    onTestFinished(() => store.close())
    return store
  }
  await using application = new Concordat({ coordinators: fleet.addresses, tls })
  const [store, other] = [storeOf({ tls, timeoutMs: 120_000 }), storeOf({ tls, cluster: 'else' })]
  await application.transaction(async (tx) => (await tx.enlist(store)).put('a', 1))
  expect(await store.get('a')).toBe(1)
  await expect(other.get('a')).rejects.toThrow('WRONG_CLUSTER')
  await expect(storeOf({}).get('a')).rejects.toMatchObject({ code: 'KV_UNAVAILABLE' })
  const foreign = { ca: pem('authority.pem'), cert: pem('foreign.pem'), key: pem('foreign-key.pem') }
  await expect(storeOf({ tls: foreign }).get('a')).rejects.toMatchObject({ code: 'KV_UNAVAILABLE' })
  expect((await concordat(['participant', 'status', '--address', accounts.address])).code).toBe(3)
})
