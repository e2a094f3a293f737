import { expect, test } from 'vitest'
import { joinedName, withEscapeMark } from '../../protocol/index.ts'
import { participantLabels } from './participant-labels.ts'

test.each(['stock', joinedName('0123456789ab', 'stock')])('an escape in %s counts for its configured name', (name) => {
  expect(participantLabels([])(withEscapeMark(name))).toBe('stock')
})
