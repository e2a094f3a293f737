import { expect, test } from 'vitest'
import { parseBranchId, parseTxid, type Txid } from '../../base/index.ts'
import { cyclesOf, type WaitEdge } from './cycles.ts'

const txidOf = (age: number): Txid => parseTxid(`01890a5d-ac9${9 - age}-774b-bcce-b302099a8057`)

function edge(waiter: Txid, blocker: Txid): WaitEdge {
  return { waiter, blocker, participant: 'db', branch: parseBranchId(0), statement: 1, key: `${waiter} ${blocker}` }
}

test('a transaction that only queues for a lock of a deadlock is not its victim, even as the youngest', () => {
  const [queued, waiter, holder] = [txidOf(1), txidOf(2), txidOf(3)]
  const edges = [edge(queued, holder), edge(waiter, queued), edge(waiter, holder), edge(holder, waiter)]
  expect(cyclesOf(edges).map(({ victim }) => victim)).toEqual([waiter])
})
