import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { overPg } from '../../../lab/support/saga/ledgers.ts'
import { type Clock, systemClock } from '../../base/index.ts'
import { Concordat } from '../../client/index.ts'
import { LocalServers } from '../../demo/local-databases/index.ts'
import { Sagas } from './index.ts'

test('sagas take time and randomness from their parameters: an attempt of an hour ends, and the runner has the drawn name', async () => {
  const servers = new LocalServers()
  const directory = mkdtempSync(join(tmpdir(), 'cdt-sagas-'))
  const { resource } = await overPg((await servers.startPostgres()).url(), 'timed')
  const concordat = await Concordat.embedded({ data: directory, resources: [resource as never] })
  /** An hour passes in an instant, anything shorter takes its time. */
  const clock: Clock = {
    ...systemClock,
    after: (delayMs, task) => systemClock.after(delayMs >= 3_600_000 ? 0 : delayMs, task),
  }
  const logger = { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} }
  const trips = new Sagas(
    concordat,
    { name: 'test', database: resource, create: true, logger },
    { clock, random: () => 0.5 },
  )
  onTestFinished(async () => {
    await trips.close()
    await concordat.close()
    await servers.close()
    rmSync(directory, { recursive: true, force: true })
  })
  const slow = trips.define('slow', (saga, _: object) =>
    saga.call('pay', () => new Promise(() => {}), { timeoutMs: 3_600_000, attempts: 1 }),
  )
  await trips.start()
  expect(trips.runner.id).toBe('8000000080000000.n')
  await expect(slow.run('1', {})).rejects.toMatchObject({
    code: 'SAGA_COMPENSATED',
    cause: { message: expect.stringContaining('took longer than 3600000 ms') },
  })
})
