import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { WaitingList } from './waiting-list.ts'

test('a waiting list agrees with a filtered array, whoever arrives and leaves', async () => {
  const step = fc.record({
    sender: fc.nat(3),
    leaves: fc.option(fc.nat(3), { freq: 2, nil: undefined }),
    asked: fc.option(fc.uniqueArray(fc.nat(3)), { nil: undefined }),
  })
  await fc.assert(
    fc.property(fc.array(step, { minLength: 40 }), (steps) => {
      const list = new WaitingList<number, { sender: number; id: number }>()
      const model: { waiter: { sender: number; id: number }; remove: () => void }[] = []
      for (const [id, { sender, leaves, asked }] of steps.entries()) {
        if (leaves === undefined) model.push({ waiter: { sender, id }, remove: list.add({ sender, id }) })
        else model.splice(leaves, 1)[0]?.remove()
        const expected = model.map(({ waiter }) => waiter).filter((each) => asked?.includes(each.sender) ?? true)
        expect(list.first(asked)).toEqual(expected[0])
        expect(list.list(asked)).toEqual(expected)
      }
    }),
  )
})
