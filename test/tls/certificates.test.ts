// @module-tag slow
import { X509Certificate } from 'node:crypto'
import { readFileSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { testFolder } from '../support/fixtures.support.ts'
import { Fleet } from '../support/fleet.support.ts'
import { concordat } from '../support/program.support.ts'
import { until } from '../support/waiting.support.ts'

test('a fleet runs under mutual TLS with the certificates that one command makes', async () => {
  const directory = testFolder()
  const file = (name: string): string => join(directory, name)
  const made = await concordat(['certificates', directory, 'node1=127.0.0.1', 'anna'])
  expect(made).toMatchObject({ code: 0, stderr: '' })
  expect(made.stdout).toContain('tls: { key: node1.key, cert: node1.crt, ca: fleet-ca.crt }')
  expect(statSync(file('anna.key')).mode & 0o777, 'only its owner reads a key').toBe(0o600)

  const tls = { key: file('node1.key'), cert: file('node1.crt'), ca: file('fleet-ca.crt') }
  const fleet = await Fleet.prepare({ size: 1, config: { tls, access: { operator: 'anna' } } })
  fleet.startAll()
  const flags = ['--tls-ca', tls.ca, '--tls-cert', file('anna.crt'), '--tls-key', file('anna.key')]
  await until('the leader answers anna', async () => (await fleet.operator('members', 'list', ...flags)).code === 0)
})

test('more certificates come from the same authority, and none is replaced by mistake', async () => {
  const directory = testFolder()
  const read = (name: string): X509Certificate => new X509Certificate(readFileSync(join(directory, name)))
  await concordat(['certificates', directory, 'anna'])
  const [authority, first] = [read('fleet-ca.crt'), read('anna.crt')]
  expect((await concordat(['certificates', directory, 'shop', '--days', '30'])).code).toBe(0)
  expect(read('shop.crt').verify(authority.publicKey)).toBe(true)

  const again = await concordat(['certificates', directory, 'bob', 'anna'])
  expect(again).toMatchObject({ code: 2, stderr: expect.stringContaining('anna.crt already exists; add --renew') })
  expect(read('anna.crt').serialNumber).toBe(first.serialNumber)
  expect((await concordat(['certificates', directory, 'anna', '--renew'])).code).toBe(0)
  expect(read('anna.crt').serialNumber).not.toBe(first.serialNumber)

  const wrong = await concordat(['certificates', directory, 'node1=10.0.0.1:7400'])
  expect(wrong.stderr).toContain('"10.0.0.1:7400" is not a host; give addresses or host names without a port')
  rmSync(join(directory, 'fleet-ca.key'))
  expect((await concordat(['certificates', directory, 'carl'])).stderr).toMatch(/fleet-ca\.key is missing; restore it/)
})

test('a coordinator’s certificate that is renewed by its name alone keeps its hosts', async () => {
  const directory = testFolder()
  const hosts = () => new X509Certificate(readFileSync(join(directory, 'node1.crt'))).subjectAltName
  await concordat(['certificates', directory, 'node1=10.0.0.1,node1.internal,::1'])
  const first = hosts()
  await concordat(['certificates', directory, 'node1', '--renew'])
  expect(hosts()).toBe(first)
  await concordat(['certificates', directory, 'node1=10.0.0.2', '--renew'])
  expect(hosts()).toBe('IP Address:10.0.0.2')
})

test('a coordinator is not taken for the directory', async () => {
  const { code, stderr } = await concordat(['certificates', 'node1=10.0.0.1', 'node2=10.0.0.2'], { cwd: testFolder() })
  expect({ code, stderr }).toEqual({ code: 2, stderr: expect.stringContaining('the directory comes first') })
})
