import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { testServers } from '../support/fixtures.support.ts'
import { Fleet } from '../support/fleet.support.ts'
import { concordat, program, root } from '../support/program.support.ts'
import { TestProcess } from '../support/test-process.support.ts'
import { until } from '../support/waiting.support.ts'

const EXAMPLES = join(root, 'examples/key-value')

test('the example books a seat and takes the money together, or neither, also when the participant is killed', {
  tags: ['slow'],
}, async () => {
  const database = await testServers().startPostgres()
  const resources = [{ name: 'flights', kind: 'postgres', url: database.url() }]
  const fleet = await Fleet.start({ cluster: 'trips', config: { participants: ['accounts'], resources } })
  const [port] = await freePorts(1)
  const ACCOUNTS = `127.0.0.1:${port}`
  const config = join(fleet.directory, 'accounts.yaml')
  copyFileSync(join(EXAMPLES, 'accounts.yaml'), config)
  // A port that is free here; all the rest is as in the example.
  writeFileSync(config, readFileSync(config, 'utf8').replace('127.0.0.1:7500', ACCOUNTS))
  const [COORDINATOR_1 = '', COORDINATOR_2 = '', COORDINATOR_3 = ''] = fleet.addresses
  const startParticipant = async (): Promise<TestProcess> => {
    const env = { COORDINATOR_1, COORDINATOR_2, COORDINATOR_3 }
    const child = TestProcess.node([program(), 'participant', 'kv', '--config', config, '--log-level', 'error'], {
      env,
    })
    const answers = async () => (await concordat(['participant', 'status', '--address', ACCOUNTS])).code === 0
    await until('the participant answers', answers)
    return child
  }
  const book = async (who: string, amount: number): Promise<string> => {
    const env = { COORDINATORS: fleet.addresses.join(','), DATABASE: database.url(), ACCOUNTS }
    return TestProcess.node([join(EXAMPLES, 'payment.mjs'), who, String(amount)], { env }).outputAt(0)
  }

  const first = await startParticipant()
  expect(await book('ada', 40)).toBe('booked; 60 left\n')
  // The seat is taken, so the database refuses, and the money stays.
  expect(await book('ada', 10)).toMatch(/^not booked: duplicate key/)
  expect(await book('bob', 101)).toMatch(/^not booked: .*balance\/bob would hold -1/)
  await first.kill()
  const second = await startParticipant()
  expect(await book('bob', 100)).toBe('booked; 0 left\n')
  expect(await second.kill('SIGTERM')).toBe(0)
})
