import type * as z from 'zod'
import { JSON_DEPTH_MAX } from '../../../base/index.ts'
import { openApiAnswer as answer, openApiBody, openApiParameter, openApiSchemas } from '../../../protocol/http/index.ts'
import { RUNNING_MAX } from '../../../protocol/wire/index.ts'
import { GATEWAY_BODY_BYTES_MAX } from '../http/http-server.ts'
import { CALLER_OPEN_MAX } from './open-transactions.ts'
import {
  abortedResponse,
  acknowledgeRequest,
  beginRequest,
  begunResponse,
  branchesRequest,
  branchNumberSchema,
  committedResponse,
  doneResponse,
  problemSchema,
  settleRequest,
  stateResponse,
  txidSchema,
  unknownResponse,
  waitMsSchema,
} from './schemas.ts'

const SCHEMAS: Readonly<Record<string, z.ZodType>> = {
  Begin: beginRequest,
  Begun: begunResponse,
  Branches: branchesRequest,
  Committed: committedResponse,
  Aborted: abortedResponse,
  Unknown: unknownResponse,
  State: stateResponse,
  Problem: problemSchema,
  Settle: settleRequest,
  Acknowledge: acknowledgeRequest,
  Done: doneResponse,
}

const txid = openApiParameter('txid', 'path', txidSchema)
const traceHeaders = ['traceparent', 'tracestate'].map((name) => {
  return { name, in: 'header', schema: { type: 'string' }, description: 'W3C Trace Context. Ignored if it is invalid.' }
})

/** The gateway's transactions as an OpenAPI document. It is committed beside the docs; a test compares both. */
export function gatewayOpenApi(): object {
  return {
    openapi: '3.1.0',
    info: {
      title: 'Concordat: transactions over HTTP',
      version: '1.0.0',
      description: 'One transaction over many databases and services, from any language. See docs/reference/http.md.',
      license: { name: 'Apache-2.0', identifier: 'Apache-2.0' },
    },
    servers: [{ url: '/' }],
    security: [{ token: [] }, { certificate: [] }, {}],
    paths: {
      '/v1/transactions': {
        post: operation('begin', 'Begins a transaction', 'Begin', {
          '201': answer('Begun', 'How to begin and prepare each branch.'),
          '429': answer(
            'Problem',
            `Too many transactions are open at this coordinator: ${CALLER_OPEN_MAX} of one caller, or ${RUNNING_MAX} in all.`,
          ),
          '503': answer('Problem', 'No leading coordinator answered: repeat the request.'),
        }),
      },
      '/v1/transactions/{txid}': {
        get: {
          ...operation('state', 'What is known of a transaction', undefined, {
            '200': answer('State', 'What the coordinators know.'),
            ...UNKNOWN,
          }),
          parameters: [txid, openApiParameter('waitMs', 'query', waitMsSchema)],
        },
      },
      '/v1/transactions/{txid}/commit': {
        post: {
          ...operation('commit', 'Commits: 2xx means committed, and nothing else does', 'Branches', {
            '200': answer('Committed', 'Committed.'),
            '409': answer('Aborted', 'Rolled back.'),
            ...UNKNOWN,
          }),
          parameters: [txid, ...traceHeaders],
        },
      },
      '/v1/transactions/{txid}/abort': {
        post: inTransaction('abort', 'Rolls back', 'Branches', {
          '200': answer('Aborted', 'Rolled back.'),
          '409': answer('Committed', 'It was committed before.'),
          ...UNKNOWN,
        }),
      },
      '/v1/transactions/{txid}/outcome': {
        post: inTransaction('outcome', 'Asks for the outcome, and presumes an abort where that is safe', undefined, {
          '200': answer('State', 'The outcome.'),
          ...UNKNOWN,
        }),
      },
      '/v1/transactions/{txid}/branches/{branch}/settle': {
        post: {
          ...operation('settle', 'Ends a branch by hand. For operators', 'Settle', {
            ...OVERRIDE_RESPONSES,
            '202': answer('Problem', 'APPROVAL_NEEDED: the override awaits a second operator’s approval.'),
          }),
          parameters: [txid, openApiParameter('branch', 'path', branchNumberSchema)],
        },
      },
      '/v1/transactions/{txid}/acknowledge': {
        post: inTransaction(
          'acknowledge',
          'Says that you have dealt with branches that did not end as decided. For operators',
          'Acknowledge',
          OVERRIDE_RESPONSES,
        ),
      },
      '/v1/approvals/{code}': {
        post: {
          ...operation('approve', 'Approves another operator’s override', undefined, OVERRIDE_RESPONSES),
          parameters: [{ name: 'code', in: 'path', required: true, schema: { type: 'string' } }],
        },
      },
    },
    components: {
      securitySchemes: { token: { type: 'http', scheme: 'bearer' }, certificate: { type: 'mutualTLS' } },
      schemas: openApiSchemas(SCHEMAS),
    },
  }
}

const UNKNOWN = {
  '422': answer('Unknown', 'Refused, and a repeat would be too. An earlier request may have committed.'),
  '503': answer('Unknown', 'Not known yet: repeat the request.'),
}

const OVERRIDE_RESPONSES = {
  '200': answer('Done', 'The override was applied.'),
  '409': answer('Problem', 'Refused; the message says why.'),
  '503': answer('Problem', 'Temporarily refused, or not confirmed: check the transaction, then repeat the request.'),
}

function operation(operationId: string, summary: string, body: string | undefined, responses: object): object {
  const requestBody = body === undefined ? {} : { requestBody: openApiBody(body) }
  const refusals = {
    '400': answer(
      'Problem',
      `The request does not match this document, is nested deeper than ${JSON_DEPTH_MAX} levels, or names a participant that is not configured.`,
    ),
    '401': answer('Problem', 'The token or certificate is missing.'),
    '403': answer('Problem', 'The token or certificate does not allow it, or a page of another site sent it.'),
    ...(operationId !== 'state' && {
      '413': answer('Problem', `The body has more than ${GATEWAY_BODY_BYTES_MAX} bytes.`),
      '415': answer('Problem', 'The body is not application/json.'),
    }),
    '421': answer('Problem', 'The header Host is not a name of this gateway: see http.names.'),
    '500': answer('Problem', 'The gateway failed. The request may still take effect.'),
  }
  return { operationId, summary, ...requestBody, responses: { ...responses, ...refusals } }
}

function inTransaction(...given: Parameters<typeof operation>): object {
  return { ...operation(...given), parameters: [txid] }
}
