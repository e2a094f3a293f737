import { expect, test } from 'vitest'
import { parseTxid, type Txid } from './ids.ts'
import { cyclesOf, type WaitEdge } from './wait-cycles.ts'

const txidOf = (age: number): Txid => parseTxid(`01890a5d-ac9${9 - age}-774b-bcce-b302099a8057`)

function edge(waiter: Txid, blocker: Txid): WaitEdge {
  return { waiter, blocker, participant: 'db' }
}

test('a transaction that only queues for a lock of a deadlock is not its victim, even as the youngest', () => {
  const [queued, waiter, holder] = [txidOf(1), txidOf(2), txidOf(3)]
  const edges = [edge(queued, holder), edge(waiter, queued), edge(waiter, holder), edge(holder, waiter)]
  expect(cyclesOf(edges).map(({ victim }) => victim)).toEqual([waiter])
})
