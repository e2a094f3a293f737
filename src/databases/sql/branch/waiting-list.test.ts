import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { WaitingList } from './waiting-list.ts'

test('a waiting list agrees with a filtered array, whoever arrives and leaves', async () => {
  const lines = [0, 1, 2, 3].map((number) => ({ number }))
  const step = fc.record({
    line: fc.constantFrom(...lines),
    leaves: fc.option(fc.nat(3), { freq: 2, nil: undefined }),
    asked: fc.option(fc.constantFrom(...lines), { nil: undefined }),
  })
  await fc.assert(
    fc.property(fc.array(step, { minLength: 40 }), (steps) => {
      const list = new WaitingList<{ line: object; id: number }>()
      const model: { waiter: { line: object; id: number }; remove: () => void }[] = []
      for (const [id, { line, leaves, asked }] of steps.entries()) {
        if (leaves === undefined) model.push({ waiter: { line, id }, remove: list.add({ line, id }) })
        else model.splice(leaves, 1)[0]?.remove()
        const expected = model.map(({ waiter }) => waiter).filter((each) => (asked ?? each.line) === each.line)
        expect(list.first(asked)).toEqual(expected[0])
        expect(list.list(asked)).toEqual(expected)
      }
    }),
  )
})
