import { expect, test } from 'vitest'
import { systemClock } from '../../../base/index.ts'
import { RestartFence } from './restart-fence.ts'

/** Passes the fence of a server without prepared branches. From MariaDB 12 on, `read_only` is a word. */
async function passWith(readOnly: unknown): Promise<void> {
  const run = async (sql: string) => (sql === 'XA RECOVER' ? [] : [{ started: 1, now: 9, is_replica: readOnly }])
  const table = { clearedRun: async () => undefined, recordClearedRun: async () => {} }
  await new RestartFence('hotels', systemClock).pass({ run, connection: {} } as never, { table } as never, true)
}

test.each([0, 'OFF'])('a server whose read_only is %s passes', (setting) =>
  expect(passWith(setting)).resolves.toBeUndefined(),
)

test.each([1, 'ON', 'NO_LOCK'])('a server whose read_only is %s is refused as a replica', (setting) =>
  expect(passWith(setting)).rejects.toThrow('replica'),
)
