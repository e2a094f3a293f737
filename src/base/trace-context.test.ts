import { expect, test } from 'vitest'
import { parseTraceContext } from './trace-context.ts'

const traceparent = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01'
const entries = (count: number, length: number) =>
  Array.from({ length: count }, (_, at) => `k${at}=`.padEnd(length, 'x'))

test.each([
  ['keeps its order', 'rojo=00f0 , ,tenant@congo=t6 1', 'rojo=00f0,tenant@congo=t6 1'],
  ['loses invalid entries', 'A=1,b=,c=x\r\ny,d=ü,e=1=2,ot=th:8', 'ot=th:8'],
  ['is left out if no entry is valid', 'nonsense', undefined],
  ['has at most 32 entries', entries(40, 5).join(), entries(32, 5).join()],
  ['loses its last entries above 512 characters', entries(6, 100).join(), entries(5, 100).join()],
  ['loses long entries before short ones', `${entries(2, 255).join()},ot=th:8`, `${entries(1, 255)},ot=th:8`],
])('tracestate %s', (_, given, tracestate) => {
  expect(parseTraceContext(traceparent, given)).toEqual({ traceparent, tracestate })
})
