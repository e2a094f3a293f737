import { expect, test } from 'vitest'
import { freePorts } from './free-ports.ts'

test('a port is not given out again while its server is down', async () => {
  // Without a reservation, two random draws of this size share eight ports on average.
  const first = new Set(await freePorts(400))
  const second = await freePorts(400)
  expect(second.filter((port) => first.has(port))).toEqual([])
})
