import { expect, test } from 'vitest'
import { TestProcess } from '../support/test-process.support.ts'

// In a process of its own, and without the compilers, because other tests and compiled code would also grow the heap.
test('answered requests leave nothing in memory', { tags: ['slow'] }, async () => {
  const server = TestProcess.node([
    '--expose-gc',
    '--no-opt',
    '--no-maglev',
    '--no-sparkplug',
    'test/gateway/answering-server.mjs',
  ])
  expect(Number.parseFloat(await server.outputAt(0))).toBeLessThan(15)
})
