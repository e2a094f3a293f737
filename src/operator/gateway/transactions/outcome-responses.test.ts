import { expect, test } from 'vitest'
import { makeTxid } from '../../../base/index.ts'
import { refusal, withEscapeMark } from '../../../protocol/index.ts'
import { abortResponse, commitResponse, inquiryResponse } from './outcome-responses.ts'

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

test.each(Object.entries({ abortResponse, commitResponse, inquiryResponse }))(
  'P10: %s reports an escape',
  (_, respond) => {
    const outcome = { kind: 'aborted', reason: 'votedAbort', participant: withEscapeMark('payments') } as const
    const body = JSON.parse(String(respond(txid, { kind: 'outcome', outcome }).body))
    expect(body).toMatchObject({ code: 'BRANCH_ESCAPED', participant: 'payments' })
  },
)
