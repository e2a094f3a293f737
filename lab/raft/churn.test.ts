import { expect, test } from 'vitest'
import { Prng } from '../../src/base/index.ts'
import { entriesBytes } from '../../src/consensus/raft/log/positions.ts'
import { simpleConfiguration } from '../../src/consensus/raft/membership/configuration.ts'
import { Churn } from './churn.ts'
import { ids } from './configurations.ts'
import { ModelGroup } from './model-group.ts'
import { id, testOptions } from './one-node.ts'

/** Delivers messages and completes writes, one hop at a time, until `isDone`. Only the clock of node 1 runs. */
function runUntil(model: ModelGroup, isDone: () => boolean): void {
  for (let turn = 0; turn < 200 && !isDone(); turn++) {
    const message = model.network.shift()
    if (message === undefined) model.node(id(1)).step({ kind: 'tick' })
    else model.node(message.to).step({ kind: 'receive', message })
    for (const node of model.nodes) node.completeWrites(node.pendingWrites.length)
  }
  expect(isDone()).toBe(true)
}

test('a schedule damages the removed one of two voters only after its removal is confirmed', () => {
  const model = new ModelGroup(1, testOptions({ configuration: simpleConfiguration(ids(1, 2)) }), entriesBytes)
  const churn = new Churn(model, new Prng(1))
  const removed = model.node(id(1))
  runUntil(model, () => removed.raft!.status().serving)
  const target = { voters: ids(2), learners: [] }
  removed.step({ kind: 'changeConfiguration', target, context: new Uint8Array(0), force: true })

  runUntil(model, () => removed.configuration.voters.length === 1)
  churn.damage(removed)
  expect(removed.disk.hasLostLog, 'node 2 does not know that the change is committed').toBe(false)

  runUntil(model, () => removed.isConfirmed)
  churn.damage(removed)
  expect(removed.disk.hasLostLog).toBe(true)
})
