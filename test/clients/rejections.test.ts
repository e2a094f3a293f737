import { expect, test } from 'vitest'
import { TestProcess } from '../support/test-process.support.ts'

test.each([
  [true, 'notAwaited wrapped'],
  [false, 'listener committed untouched'],
])('with interceptRejections: %s, an unhandled rejection in a callback ends as "%s"', async (intercepts, expected) => {
  const program = `
    import { Concordat } from 'concordat'
    const [emit, events] = [process.emit, []]
    process.on('unhandledRejection', () => events.push('listener'))
    const ended = Concordat.over({}, { interceptRejections: ${intercepts} }).transaction(async () => {
      Promise.reject(new Error('forgotten'))
      await new Promise(setImmediate)
    })
    events.push(await ended.then(() => 'committed', (error) => error.reason))
    console.log(...events, process.emit === emit ? 'untouched' : 'wrapped')`
  const application = TestProcess.node(['--input-type=module', '--eval', program])
  expect(await application.ended, application.stderr).toBe(0)
  expect(application.stdout.trim()).toBe(expected)
})
