import { expect, test } from 'vitest'
import { parseNodeId } from '../../../../base/index.ts'
import { decodeFacts, encodeFacts } from './facts.ts'

test('decoded facts equal the encoded ones, also with fields of a later release', () => {
  const three = parseNodeId(3)
  const facts = {
    missed: [three],
    diskFull: true,
    wallMs: 1e12,
    answers: new Map([['flights', 250]]),
    clients: 4,
    clientsMiss: new Map([[three, 2]]),
  }
  expect(decodeFacts(encodeFacts(facts))).toEqual(facts)
  expect(decodeFacts('{"wallMs":5,"mood":"good"}')).toEqual({
    missed: [],
    diskFull: false,
    wallMs: 5,
    answers: new Map(),
    clients: 0,
    clientsMiss: new Map(),
  })
})

test.each([
  '',
  '[]',
  'null',
  '{}',
  '{"wallMs":"5"}',
  '{"wallMs":5,"missed":[0]}',
  '{"wallMs":5,"answers":null}',
  '{"wallMs":5,"answers":[["a","b"]]}',
])('a member that says %j says nothing', (text) => {
  expect(decodeFacts(text)).toBeUndefined()
})
