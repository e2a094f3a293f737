import { expect, test } from 'vitest'
import { makeTxid } from '../../../base/index.ts'
import { refusal } from '../../../protocol/index.ts'
import { abortResponse, commitResponse } from './outcome-responses.ts'

const txid = makeTxid(1, new Uint8Array(10))

test.each(Object.entries({ abortResponse, commitResponse }))(
  '%s asks for a retry only while the outcome can become known',
  (_, respond) => {
    expect(respond(txid, { kind: 'outcome', outcome: { kind: 'preparing' } }).status).toBe(503)
    const forgotten = respond(txid, { kind: 'outcome', outcome: { kind: 'forgotten' } })
    expect(forgotten.status).toBe(422)
    expect(forgotten).toEqual(respond(txid, refusal('TXN_TOO_OLD')))
  },
)
