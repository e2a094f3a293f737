import { expect, test } from 'vitest'
import { type Clock, parseNodeId } from '../../../base/index.ts'
import { Reachability } from './reachability.ts'

test('services age from when they were connected last, and complaints of applications are forgotten after a minute', () => {
  let nowMs = 0
  const instances = { stock: 1, 'joined.0123456789ab.flights': 1 }
  const view = new Reachability({
    clock: { monotonicMs: () => nowMs } as Clock,
    checks: { answers: () => new Map([['flights', 40]]) },
    clients: () => 3,
    participants: { list: () => Object.entries(instances).map(([name, count]) => ({ name, instances: count })) },
  })
  const two = parseNodeId(2)
  view.reportUnreachable('10.0.0.7:50123', two)
  view.reportUnreachable('10.0.0.7:50123', two)
  view.reportUnreachable('10.0.0.8:50123', two)
  expect(view.now()).toEqual({
    answers: new Map([
      ['flights', 40],
      ['stock', 0],
    ]),
    clients: 3,
    clientsMiss: new Map([[two, 2]]),
  })
  instances.stock = 0
  nowMs = 61_000
  expect(view.now()).toMatchObject({
    answers: new Map([
      ['flights', 40],
      ['stock', 61_000],
    ]),
    clientsMiss: new Map(),
  })
})
