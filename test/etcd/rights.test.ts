import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { systemClock } from '../../src/base/index.ts'
import { GrpcConnection } from '../../src/consensus/etcd/client/grpc-connection.ts'
import { ProtoWriter } from '../../src/consensus/etcd/client/protobuf.ts'
import { LocalEtcd } from '../../src/demo/local-databases/index.ts'
import type { TlsOptions } from '../../src/protocol/wire/index.ts'
import { Decisions } from '../support/decisions.support.ts'
import { etcdFindings } from '../support/etcd-fleet.support.ts'
import { testFolder } from '../support/fixtures.support.ts'
import { Fleet } from '../support/fleet.support.ts'
import { concordat } from '../support/program.support.ts'
import { until } from '../support/waiting.support.ts'

const PREFIX = '/concordat/test/'

test('under mutual TLS, coordinators and doctor need no more privileges in etcd than those for their prefix', {
  tags: ['slow', 'etcd'],
}, async () => {
  const directory = testFolder()
  const filesOf = (name: string) => ({
    ca: join(directory, 'fleet-ca.crt'),
    cert: join(directory, `${name}.crt`),
    key: join(directory, `${name}.key`),
  })
  const made = await concordat(['certificates', directory, 'etcd=127.0.0.1', 'root', 'concordat', 'stranger'])
  expect(made).toMatchObject({ code: 0, stderr: '' })
  const etcd = await LocalEtcd.start({ tls: filesOf('etcd') })
  onTestFinished(() => etcd.stop())
  await turnOnRights(etcd.endpoints[0]!, filesOf('root'))

  const logFor = (name: string) => ({ kind: 'etcd' as const, endpoints: [...etcd.endpoints], tls: filesOf(name) })
  const fleet = await Fleet.start({ size: 1, config: { log: logFor('concordat'), snapshots: { entries: 1 } } })
  const decisions = new Decisions(fleet)
  const port = fleet.port()
  expect(await decisions.decide(port, 60_000)).toMatchObject({ outcome: { kind: 'committed' } })

  const found = await etcdFindings(fleet)
  expect(found.filter(({ level }) => level === 'error')).toEqual([])
  expect(found.map(({ what }) => what)).not.toContain('etcdNoAnswer')
  // Whether compaction needs the role root depends on etcd's release. Doctor must predict what the leader experiences.
  await until('it has tried to compact', async () => {
    await decisions.decide(port, 60_000)
    return fleet.logOf(1).split('wrote a snapshot').length > 2
  })
  expect(found.some(({ what }) => what === 'etcdCompactionDenied')).toBe(fleet.logOf(1).includes('did not compact'))
  expect(fleet.logOf(1).includes('--auto-compaction-retention')).toBe(fleet.logOf(1).includes('did not compact'))

  const other = await Fleet.prepare({ size: 1, config: { log: logFor('stranger') } })
  other.startAll()
  await until('it says why it cannot lead', async () => other.logOf(1).includes(`needs readwrite on ${PREFIX}`))
  expect((await etcdFindings(other)).map(({ what }) => what)).toEqual(['etcdDenied'])
})

/** As `etcdctl user add`, `role add`, `role grant-permission`, `user grant-role` and `auth enable`. */
async function turnOnRights(endpoint: string, tls: TlsOptions): Promise<void> {
  const operator = new GrpcConnection(endpoint, tls, systemClock)
  onTestFinished(() => operator.close())
  const call = (method: string, request: ProtoWriter): Promise<Buffer> =>
    operator.call(`/etcdserverpb.Auth/${method}`, request.finish(), 60_000)
  for (const name of ['root', 'concordat', 'stranger']) {
    const withoutPassword = new ProtoWriter().int(1, true)
    await call('UserAdd', new ProtoWriter().bytes(1, name).message(3, withoutPassword))
  }
  await call('RoleAdd', new ProtoWriter().bytes(1, 'root'))
  await call('UserGrantRole', new ProtoWriter().bytes(1, 'root').bytes(2, 'root'))
  await call('RoleAdd', new ProtoWriter().bytes(1, 'log'))
  const readWrite = new ProtoWriter()
    .int(1, 2)
    .bytes(2, PREFIX)
    .bytes(3, `${PREFIX.slice(0, -1)}0`)
  await call('RoleGrantPermission', new ProtoWriter().bytes(1, 'log').message(2, readWrite))
  await call('UserGrantRole', new ProtoWriter().bytes(1, 'concordat').bytes(2, 'log'))
  await call('AuthEnable', new ProtoWriter())
}
