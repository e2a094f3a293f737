import { expect, onTestFinished, test, vi } from 'vitest'
import { printDetails } from './in-doubt-output.ts'

test('names from a database neither steer the terminal nor begin a line', () => {
  const log = vi.spyOn(console, 'log').mockImplementation(() => {})
  onTestFinished(() => log.mockRestore())
  const name = 'a\u001b[2J\nb'
  const sessions = [{ id: 4, user: name, client: name, waitsFor: name, statement: name }]
  const tables = [{ name, mode: 'RowExclusiveLock' }]
  printDetails('branch 0', { owner: name, sessions, sessionCount: 1, tables, tableCount: 1 } as never)
  const printed = log.mock.calls.join('\n')
  expect(printed).not.toContain('\u001b[2J')
  expect(printed.split('a\\u001b[2J\\nb')).toHaveLength(7)
})
