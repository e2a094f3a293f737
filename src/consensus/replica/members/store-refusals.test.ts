import { expect, test } from 'vitest'
import { type NodeId, parseNodeId } from '../../../base/index.ts'
import { HandshakeRejectedError } from '../../../protocol/wire/index.ts'
import { EMPTY_CONFIGURATION, simpleConfiguration } from '../../raft/index.ts'
import { StoreRefusals } from './store-refusals.ts'

const ids = (...numbers: number[]): NodeId[] => numbers.map(parseNodeId)
const [one, two, three] = ids(1, 2, 3) as [NodeId, NodeId, NodeId]
const changed = new HandshakeRejectedError('NODE_STORE_CHANGED', 'node 3 is known with another data directory')
const old = new HandshakeRejectedError('NODE_STORE_OLD', 'node 3 came with a log that ends too early')
const group = simpleConfiguration(ids(1, 2, 3))

test('any peer can report an old copy', () => {
  expect(new StoreRefusals().refusedBy(one, old, group, [])).toMatchObject({ code: 'NODE_STORE_OLD', cause: old })
})

test('NODE_STORE_CHANGED stops the node only when the voters that still accept it are not a quorum', () => {
  const refusals = new StoreRefusals()
  expect(refusals.refusedBy(one, changed, group, [])).toBeUndefined()
  expect(refusals.refusedBy(one, changed, group, []), 'the same one again').toBeUndefined()
  expect(refusals.refusedBy(two, changed, group, [])).toMatchObject({ code: 'NODE_STORE_CHANGED' })
})

test('a refusal no longer counts once the peer accepts this node', () => {
  const refusals = new StoreRefusals()
  refusals.refusedBy(one, changed, group, [])
  refusals.acceptedBy(one)
  expect(refusals.refusedBy(two, changed, group, [])).toBeUndefined()
})

test('both halves of a joint configuration must keep a quorum that accepts this node', () => {
  const joint = { ...simpleConfiguration(ids(3, 4, 5)), votersOutgoing: ids(1, 2, 3) }
  const refusals = new StoreRefusals()
  expect(refusals.refusedBy(one, changed, joint, [])).toBeUndefined()
  expect(refusals.refusedBy(two, changed, joint, [])).toMatchObject({ code: 'NODE_STORE_CHANGED' })
})

test('in a group of two a single refusal is enough; a node that waits to be added stops when its contacts refuse it', () => {
  expect(new StoreRefusals().refusedBy(one, changed, simpleConfiguration([one, three]), [])).toBeDefined()
  const waiting = new StoreRefusals()
  expect(waiting.refusedBy(one, changed, EMPTY_CONFIGURATION, ids(1, 2, 4))).toBeUndefined()
  expect(waiting.refusedBy(two, changed, EMPTY_CONFIGURATION, ids(1, 2, 4))).toBeDefined()
})

test('a refusal for another reason does not count', () => {
  const stopping = new HandshakeRejectedError('SHUTTING_DOWN', 'try again later')
  const alone = simpleConfiguration([one, three])
  expect(new StoreRefusals().refusedBy(one, stopping, alone, [])).toBeUndefined()
})
