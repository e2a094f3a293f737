import { copyFileSync, mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { pemFile } from '../../../lab/support/certificates/index.ts'
import { certificate, TestWorld, until } from '../../../lab/support/wire/world.ts'
import type { TlsOptions } from './network.ts'
import { logReloads } from './tls-material.ts'

let world: TestWorld
let folder: string
beforeEach(() => {
  world = new TestWorld()
  folder = mkdtempSync(join(tmpdir(), 'cdt-tls-'))
})
afterEach(async () => {
  await world.close()
  rmSync(folder, { recursive: true })
})

const put = (from: string, to: string): void => copyFileSync(pemFile(from), join(folder, to))
const ca = certificate('authority.pem')
const logger = {
  info: (_: object, message: string) => world.log.push(message),
  warn: (_: object, message: string) => world.log.push(message),
}

/** Options that name the files of `folder`. */
function files(names: readonly ('key' | 'cert' | 'ca')[] = ['key', 'cert', 'ca']): TlsOptions {
  return logReloads(Object.fromEntries(names.map((name) => [name, join(folder, `${name}.pem`)])), logger)
}

async function served(): Promise<string | undefined> {
  return (await world.dial({ tls: { ca } })).certificateName
}

test('a listener uses a new certificate once both of its files are there, and the old one until then', async () => {
  put('node.pem', 'cert.pem')
  put('node-key.pem', 'key.pem')
  await world.listen({ tls: files(['key', 'cert']) })
  expect(await served()).toBe('node-1')
  put('client-key.pem', 'key.pem')
  expect(await served()).toBe('node-1')
  writeFileSync(join(folder, 'cert.pem'), certificate('client.pem').subarray(0, 300))
  expect(await served()).toBe('node-1')
  expect(world.log.join('\n')).toMatch(
    /are unusable, so the old ones remain in use.*key values mismatch.*\n.*in the middle/,
  )
  put('client.pem', 'cert.pem')
  expect(await served()).toBe('app-1')
  expect(world.log.at(-1)).toMatch(/have changed; new connections use them/)
})

test('a new authority is used for the next dialer, also when a symbolic link changes to another folder', async () => {
  for (const [name, authority] of [
    ['old', 'authority'],
    ['new', 'other-authority'],
  ] as const) {
    mkdirSync(join(folder, name))
    put(`${authority}.pem`, `${name}/ca.pem`)
    put('node.pem', `${name}/cert.pem`)
    put('node-key.pem', `${name}/key.pem`)
  }
  symlinkSync('old', join(folder, 'data'))
  for (const name of ['ca.pem', 'cert.pem', 'key.pem']) symlinkSync(`data/${name}`, join(folder, name))
  await world.listen({ tls: { ...files(), requestClientCertificate: true } })
  const client = { ca, key: certificate('client-key.pem'), cert: certificate('client.pem') }
  const foreign = { ca, key: certificate('foreign-key.pem'), cert: certificate('foreign.pem') }
  await world.dial({ tls: client })
  await expect(world.dial({ tls: foreign })).rejects.toThrow()
  symlinkSync('new', join(folder, 'next'))
  renameSync(join(folder, 'next'), join(folder, 'data'))
  await world.dial({ tls: foreign })
  await expect(world.dial({ tls: client })).rejects.toThrow()
})

test('a dialer uses its new certificate at the next dial', async () => {
  put('authority.pem', 'ca.pem')
  put('client.pem', 'cert.pem')
  put('client-key.pem', 'key.pem')
  const node = { ca, key: certificate('node-key.pem'), cert: certificate('node.pem') }
  await world.listen({ tls: { ...node, requestClientCertificate: true } })
  const tls = files()
  await world.dial({ tls })
  put('node.pem', 'cert.pem')
  put('node-key.pem', 'key.pem')
  await world.dial({ tls })
  await until(() => world.accepted.length === 2)
  expect(world.accepted.map(({ certificateName }) => certificateName)).toEqual(['app-1', 'node-1'])
})

test('a PEM text may come from a variable with its line breaks as \\n, and a secret that is no PEM is not repeated', async () => {
  const text = (name: string): string => certificate(name).toString().trimEnd().replaceAll('\n', '\\n')
  await world.listen({ tls: { key: text('node-key.pem'), cert: text('node.pem') } })
  expect(await served()).toBe('node-1')
  const broken = world.dial({ tls: { ca, key: 'MIGHAgEAMBMGByqGSM49', cert: certificate('node.pem') } })
  await expect(broken).rejects.toThrow(/`key` is neither a PEM text nor a file/)
  await expect(broken).rejects.not.toThrow(/MIGH/)
})

test('a listener keeps its certificate while a file cannot even be looked at', async () => {
  put('node.pem', 'cert.pem')
  put('node-key.pem', 'key.pem')
  await world.listen({ tls: files(['key', 'cert']) })
  rmSync(join(folder, 'cert.pem'))
  symlinkSync('cert.pem', join(folder, 'cert.pem'))
  expect(await served()).toBe('node-1')
  expect(world.log.join('\n')).toMatch(/are unusable, so the old ones remain in use.*ELOOP/)
})
