import { expect, test } from 'vitest'
import { successors, transitions } from '../../lab/support/base/transitions.ts'
import { nextTransactionState, type TransactionEvent, type TransactionState } from './transaction-state.ts'

const causes = [1, 2].map((code) => Object.assign(new Error(), { code }))
const aborts = causes.flatMap((cause): TransactionEvent[] => [
  { kind: 'abort', cause },
  { kind: 'interrupt', cause },
])
const all = transitions<TransactionState, TransactionEvent>(
  { kind: 'running' },
  [{ kind: 'end' }, { kind: 'decide' }, ...aborts],
  nextTransactionState,
)

test('a transaction is either decided or aborted by its client, and never runs again', () => {
  expect(successors(all)).toEqual({
    running: 'abortOnly interrupted voting',
    voting: 'abortOnly deciding interrupted',
    abortOnly: 'interrupted',
    interrupted: '',
    deciding: '',
  })
})

test('every abort before the decision takes effect, and the first cause stays', () => {
  for (const { from, event, to } of all) {
    if ('cause' in from) expect(to).toHaveProperty('cause', from.cause)
    else if ('cause' in event && from.kind !== 'deciding') expect(to).toHaveProperty('cause', event.cause)
  }
})
