// @module-tag slow
import { join } from 'node:path'
import pg from 'pg'
import { expect, onTestFinished, test } from 'vitest'
import { testServers } from '../support/fixtures.support.ts'
import { program, root } from '../support/program.support.ts'
import { TestProcess } from '../support/test-process.support.ts'

test('S6, P7: the example is killed while it pays, and its next start books the trip once; a declined card frees the seat', async () => {
  // It imports the built package.
  program()
  const servers = testServers()
  // As PostgreSQL is installed.
  const DATABASE = (await servers.startPostgres({ settings: { max_prepared_transactions: '0' } })).url()
  const book = (guest: string, seat: number): TestProcess =>
    TestProcess.node([join(root, 'examples/sagas/book-trip.mjs'), guest, String(seat)], {
      env: { DATABASE },
    })
  const first = book('Ann', 7)
  await first.says(/paying/)
  await first.kill()

  const second = book('Ann', 7)
  await second.ended
  expect(second.stdout).toBe(
    `${first.stdout.match(/paying with the key book-trip\/Ann-7\/\w+\/pay\n/)![0]}booked, with a receipt\n`,
  )
  const declined = book('Bob', 8)
  await declined.ended
  expect(declined.stdout).toContain('freeing seat 8\nnot booked: the card was declined')
  const late = book('Bob', 7)
  await late.ended
  expect(late.stdout).toContain('not booked: duplicate key')

  const pool = new pg.Pool({ connectionString: DATABASE, max: 1 })
  onTestFinished(() => pool.end())
  expect((await pool.query('select id, guest from seats')).rows).toEqual([{ id: 7, guest: 'Ann' }])
})

test('an expense waits without a process until somebody approves it', async () => {
  program()
  const servers = testServers()
  const DATABASE = (await servers.startPostgres()).url()
  const run = async (...args: string[]): Promise<string> => {
    const expense = TestProcess.node([join(root, 'examples/sagas/expense.mjs'), ...args], { env: { DATABASE } })
    await expense.ended
    return expense.stdout
  }
  expect(await run('approve', 'lunch', 'Ann')).toBe('lunch does not wait for an answer, or has one\n')
  expect(await run('ask', 'lunch')).toBe('lunch waits for an approval\n')
  expect(await run('approve', 'lunch', 'Ann')).toMatch(
    /^Ann approved it, and it was paid with the key expense\/lunch\/\w+\/pay\n$/,
  )
  expect(await run('approve', 'lunch', 'Bob')).toBe('lunch does not wait for an answer, or has one\n')
})
