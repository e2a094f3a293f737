import { expect, test, vi } from 'vitest'
import { deferred, type Gid } from '../base/index.ts'
import { settle, VirtualClock } from '../base/testing/virtual-clock.ts'
import type { PooledSession } from './access.ts'
import { BranchLife, type BranchSteps } from './branch-life.ts'
import { StatementQueue } from './statement-queue.ts'

const session = () => ({ id: '1', lost: undefined, release: vi.fn(), discard: vi.fn() })

test('P7, P8: a lost PREPARE stays unknown while the pool has no session, and one that comes late goes back', async () => {
  const [clock, gid, held, late] = [new VirtualClock(), 'x' as Gid, session(), session()]
  const acquired = deferred<PooledSession>()
  const errors = { isRefusal: () => false, provesNoCommit: () => false, explainAccess: () => new Error('no session') }
  const steps = { isUntouched: () => false, prepare: () => Promise.reject(new Error('connection lost')) }
  const vote = new BranchLife({
    gid,
    client: {},
    queue: new StatementQueue({ gid, resource: 'flights', rules: { refused: /^(?!)/ }, clock }),
    access: { resource: 'flights', driver: { acquire: () => acquired.promise }, errors, clock },
    held,
    steps: steps as unknown as BranchSteps<PooledSession>,
    tellsSession: true,
  }).prepare()
  await settle()
  await clock.advance(5_000)
  expect(await vote).toMatchObject({ kind: 'unknown', cause: { message: 'connection lost' } })
  expect(held.discard).toHaveBeenCalledOnce()
  acquired.resolve(late)
  await settle()
  expect(late.release).toHaveBeenCalledOnce()
})
