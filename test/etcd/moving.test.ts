import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { LocalEtcd } from '../../src/demo/local-databases/index.ts'
import { operate } from '../operating/operating.support.ts'
import { Decisions } from '../support/decisions.support.ts'
import { Fleet } from '../support/fleet.support.ts'
import { concordat } from '../support/program.support.ts'
import { until } from '../support/waiting.support.ts'

test('a fleet that moves its log into etcd, and back, gives the same answers as before', {
  tags: ['etcd'],
}, async () => {
  const etcd = await LocalEtcd.start()
  onTestFinished(() => etcd.stop())
  const own = await Fleet.start({ size: 1 })
  const decisions = new Decisions(own)
  decisions.start(own.port(), 10)
  await until('there are decisions', () => decisions.answers.size > 300)
  await decisions.stop()
  const file = join(own.directory, 'moving.backup')
  await operate(own, 'backup', file)
  await own.kill(1)

  const log = { kind: 'etcd', endpoints: [...etcd.endpoints] } as const
  const moved = await Fleet.prepare({ size: 2, config: { log } })
  const restore = ['restore-to-etcd', '--from', file, '--config', moved.configOf(1)]
  expect(await concordat(restore)).toMatchObject({ code: 0, stderr: '' })
  expect((await concordat(restore)).stderr).toContain('ETCD_LOG_FOREIGN')
  moved.startAll()
  expect((await moved.leader()).guard).toBeDefined()
  await operate(moved, 'guard', 'lift', '--reason', 'nothing ran after the backup')
  await decisions.holdAtLeader(moved.port())
  const later = new Decisions(moved)
  for (let count = 0; count < 20; count++) await later.decide(moved.port(), 60_000)
  const second = join(own.directory, 'back.backup')
  await operate(moved, 'backup', second)
  await moved.kill(1, 2)

  const back = await Fleet.prepare({ size: 1, firstId: 11 })
  const place = ['--data', back.dataOf(11), '--node', '11', '--address', back.addressOf(11)]
  expect(await concordat(['restore', '--from', second, ...place])).toMatchObject({ code: 0, stderr: '' })
  back.startAll()
  await back.leader()
  await operate(back, 'guard', 'lift', '--reason', 'nothing ran after the backup')
  await decisions.holdAtLeader(back.port())
  await later.holdAtLeader(back.port())
})
