import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { nextWorkState, SOUND, type WorkEvent } from './work-state.ts'

const cause = new Error('failed')
const anyEvent = fc.oneof<fc.Arbitrary<WorkEvent>[]>(
  fc.record({ kind: fc.constantFrom('savepoint', 'release', 'rollbackTo'), name: fc.constantFrom('a', 'b') }),
  fc.constant({ kind: 'error', cause, isFatal: false }),
)

test('work is sound only if rollbacks have undone every error', async () => {
  const holds = fc.property(fc.array(anyEvent, { maxLength: 30, size: 'max' }), (events) => {
    let state = SOUND
    // What the server still has. Like PostgreSQL, it keeps savepoints with the same name.
    let kept: readonly string[] = []
    for (const event of events) {
      const at = 'name' in event ? kept.lastIndexOf(event.name) : -1
      if (!('name' in event)) kept = [...kept, 'error']
      else if (event.kind === 'savepoint') kept = [...kept, event.name]
      else if (at === -1) continue
      else if (event.kind === 'rollbackTo') kept = kept.slice(0, at + 1)
      else kept = kept.filter((each, index) => index < at || each === 'error')
      state = nextWorkState(state, event)
      expect(state.kind === 'sound' && kept.includes('error')).toBe(false)
    }
  })
  await fc.assert(holds, { numRuns: 1_000 })
})

test.each<[string, WorkEvent]>([
  ['failed', { kind: 'error', cause, isFatal: true }],
  ['escaped', { kind: 'escape', cause }],
])('nothing leads out of %s after %o', async (kind, final) => {
  const ends = (before: WorkEvent[], after: WorkEvent[]) =>
    [...before, final, ...after].reduce(nextWorkState, SOUND).kind === kind
  await fc.assert(fc.property(fc.array(anyEvent), fc.array(anyEvent), ends))
})
