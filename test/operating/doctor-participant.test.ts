// @module-tag slow
import { createHash } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { MUTUAL_TLS, pemFile } from '../../lab/support/certificates/index.ts'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import type { DoctorReport } from '../../src/operator/doctor/index.ts'
import { KvProcess } from '../participants/key-value.support.ts'
import { Fleet } from '../support/fleet.support.ts'
import { concordat } from '../support/program.support.ts'
import { until } from '../support/waiting.support.ts'

async function examine(file: string): Promise<{ readonly code: number | null; readonly found: DoctorReport }> {
  const { code, stdout, stderr } = await concordat(['doctor', '--config', file, '--json'])
  expect(stderr).toBe('')
  return { code, found: JSON.parse(stdout) as DoctorReport }
}

/** A disk that is busy with other tests may be slow for the moment. */
const worse = ({ findings }: DoctorReport): readonly string[] =>
  findings
    .filter(({ level, what }) => level !== 'ok' && what !== 'diskSlow')
    .map(({ level, what, subject }) => `${level} ${what} (${subject})`)

test('the doctor examines a key-value store by its own configuration, on every address that it may listen on', async () => {
  const { tls } = MUTUAL_TLS
  const fleet = await Fleet.prepare({ config: MUTUAL_TLS })
  fleet.startAll()
  const flags = ['--tls-ca', tls.ca, '--tls-cert', tls.cert, '--tls-key', tls.key]
  const stock = await KvProcess.start(fleet, 'stock', { tls }, flags)
  const file = join(fleet.directory, 'stock', 'participant.yaml')
  await until('it is connected to a leader', async () => (await examine(file)).code === 0)
  const { found } = await examine(file)
  expect(worse(found)).toEqual([])
  expect(found.findings.map(({ what }) => what)).toEqual(expect.arrayContaining(['diskRoom', 'answers', 'takesPart']))
  expect(found.findings.filter(({ subject }) => /^coordinator \d/.test(subject)).length).toBe(9)

  const everywhere = join(fleet.directory, 'stock', 'everywhere.yaml')
  writeFileSync(everywhere, readFileSync(file, 'utf8').replace('127.0.0.1:', '0.0.0.0:'))
  expect(worse((await examine(everywhere)).found)).toEqual([])

  await stock.kill()
  await until('the leader sees that it is gone', async () => worse((await examine(file)).found).length === 2)
  const gone = await examine(file)
  expect(gone.code).toBe(1)
  expect(worse(gone.found)).toEqual(['error noAnswer (participant stock)', 'error noInstance (participant stock)'])
})

test('the doctor asks the coordinators with the token of the key-value store', async () => {
  const roles = ['participant', 'viewer', 'operator'] as const
  const tokens = roles.map((role) => ({ name: role, role, sha256: createHash('sha256').update(role).digest('hex') }))
  const own = { key: pemFile('client-key'), cert: pemFile('client'), ca: pemFile('authority') }
  const tls = { ...own, key: pemFile('node-key'), cert: pemFile('node') }
  const fleet = await Fleet.prepare({ config: { tls, access: { coordinator: 'node-*', tokens } } })
  fleet.startAll()
  const file = join(fleet.directory, 'stock.yaml')
  const config = { cluster: fleet.cluster, name: 'stock', data: fleet.directory, coordinators: fleet.addresses }
  const [port] = await freePorts(1)
  writeFileSync(file, JSON.stringify({ ...config, listen: `127.0.0.1:${port}`, tls: own, token: 'participant' }))
  const silent = async () =>
    (await examine(file)).found.findings.filter(
      ({ what, subject }) => what === 'noAnswer' && subject.startsWith('coordinator'),
    )
  await until('the coordinators listen', async () => !JSON.stringify(await silent()).includes('ECONNREFUSED'))
  expect(await silent()).toEqual([])
})
