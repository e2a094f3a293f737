import * as z from 'zod'
import { assert, CLUSTER_ID_PATTERN } from '../../base/index.ts'
import { SIGNATURE_HEADER } from './credentials.ts'
import {
  abortedAnswer,
  BODY_BYTES_MAX,
  committedAnswer,
  contradictionAnswer,
  decisionRequest,
  endedAnswer,
  endedRequest,
  inDoubtAnswer,
  LIST_BYTES_MAX,
  listedBranch,
  prepareRequest,
  problemAnswer,
  SERVICE_PATHS,
  voteAnswer,
} from './service-protocol.ts'

/** The document's component schemas, by name. */
const SCHEMAS: Readonly<Record<string, z.ZodType>> = {
  PrepareRequest: prepareRequest,
  DecisionRequest: decisionRequest,
  Vote: voteAnswer,
  Committed: committedAnswer,
  Aborted: abortedAnswer,
  EndedOtherwise: contradictionAnswer,
  InDoubt: inDoubtAnswer,
  OpenBranch: listedBranch,
  EndedRequest: endedRequest,
  Ended: endedAnswer,
  Problem: problemAnswer,
}

/** The service protocol as an OpenAPI document. It is committed beside the docs; a test compares both. */
export function serviceOpenApi(): object {
  return {
    openapi: '3.1.0',
    info: {
      title: 'Concordat: a service that takes part in transactions',
      version: '1.0.0',
      description:
        'What a service offers behind the URL that the coordinators’ configuration names, or that an application with a deciding database gives to service(). They follow no redirects, and accept only the responses described here as a vote or an acknowledgement. See docs/guides/services.md.',
      license: { name: 'Apache-2.0', identifier: 'Apache-2.0' },
    },
    servers: [
      {
        url: 'https://{service}',
        description: 'Behind any path.',
        variables: { service: { default: 'payments.example/concordat' } },
      },
    ],
    security: [{ signature: [] }, { token: [] }, {}],
    paths: {
      [SERVICE_PATHS.prepare]: {
        post: {
          operationId: 'prepare',
          summary: 'PREPARE: asks for the vote of one branch',
          requestBody: openApiBody('PrepareRequest'),
          responses: { '200': openApiAnswer('Vote', 'The vote.'), ...problems('404', '409') },
        },
      },
      [SERVICE_PATHS.commit]: { post: decision('commit', 'GLOBAL-COMMIT', 'Committed') },
      [SERVICE_PATHS.abort]: { post: decision('abort', 'GLOBAL-ABORT', 'Aborted') },
      [SERVICE_PATHS.inDoubt]: {
        get: {
          operationId: 'inDoubt',
          summary: 'Lists the branches that have not ended',
          parameters: [
            {
              name: 'cluster',
              in: 'query',
              required: true,
              schema: { type: 'string', pattern: CLUSTER_ID_PATTERN.source },
              description:
                'The cluster of the branches. An application with a deciding database repeats it; a service may ignore those that are not its own.',
            },
          ],
          responses: {
            '200': openApiAnswer('InDoubt', `What has not ended, in at most ${LIST_BYTES_MAX} bytes.`),
            ...problems('409'),
          },
        },
      },
      [SERVICE_PATHS.ended]: {
        post: {
          operationId: 'ended',
          summary: 'Optional: confirms many commits at once. After a 404, the caller repeats each commit instead',
          requestBody: openApiBody('EndedRequest'),
          responses: { '200': openApiAnswer('Ended', 'What has not committed.'), ...problems('409') },
        },
      },
    },
    components: {
      securitySchemes: {
        signature: {
          type: 'apiKey',
          in: 'header',
          name: SIGNATURE_HEADER,
          description:
            't=<seconds since 1970>,v1=<hex HMAC-SHA-256 under the shared secret of "<seconds>.<METHOD>.<path from /v1 on, with query>.<body>">',
        },
        token: { type: 'http', scheme: 'bearer' },
      },
      schemas: openApiSchemas(SCHEMAS),
    },
  }
}

/**
 * The document shows what a caller sends. JSON Schema cannot express a `refine`, so the document would lack that rule.
 */
const CONVERSION: Pick<z.core.ToJSONSchemaParams, 'io' | 'override'> = {
  io: 'input',
  override: ({ zodSchema }) => {
    const isRefined = zodSchema._zod.def.checks?.some((check) => check._zod.def.check === 'custom') === true
    assert(!isRefined, 'a documented schema has no refinement; use a pattern or a limit')
  },
}

/** A parameter of an operation, from the schema that checks it. */
export function openApiParameter(name: string, location: 'path' | 'query', checkedBy: z.ZodType): object {
  const { $schema: _, description, ...schema } = z.toJSONSchema(checkedBy, CONVERSION)
  return {
    name,
    in: location,
    required: location === 'path',
    schema,
    ...(description !== undefined && { description }),
  }
}

/** `components.schemas` of an OpenAPI document. */
export function openApiSchemas(named: Readonly<Record<string, z.ZodType>>): Record<string, unknown> {
  const registry = z.registry<{ id: string }>()
  for (const [id, schema] of Object.entries(named)) registry.add(schema, { id })
  const { schemas: made } = z.toJSONSchema(registry, { uri: (id) => `#/components/schemas/${id}`, ...CONVERSION })
  return Object.fromEntries(Object.entries(made).map(([id, { $id: _, $schema: __, ...schema }]) => [id, schema]))
}

function reference(name: string) {
  return { $ref: `#/components/schemas/${name}` }
}

/** A request's JSON body with a named schema. */
export function openApiBody(name: string): object {
  return { required: true, content: { 'application/json': { schema: reference(name) } } }
}

/** A JSON answer with a named schema. */
export function openApiAnswer(name: string, description: string): object {
  return { description, content: { 'application/json': { schema: reference(name) } } }
}

function decision(operationId: string, word: string, name: string) {
  return {
    operationId,
    summary: `${word}: delivers the decision`,
    requestBody: openApiBody('DecisionRequest'),
    responses: {
      '200': openApiAnswer(name, 'It is carried out, durably.'),
      '409': {
        description: 'The branch ended the other way before or is lost, or the request is for another service.',
        content: { 'application/json': { schema: { anyOf: [reference('EndedOtherwise'), reference('Problem')] } } },
      },
      // Of an unknown branch nothing is left, which is what an abort asks for.
      ...(operationId === 'commit' ? problems('404') : problems()),
    },
  }
}

const PROBLEMS: Readonly<Record<string, string>> = {
  '400': `The request is invalid, or its body has more than ${BODY_BYTES_MAX} bytes.`,
  '401': 'The credentials are missing or wrong.',
  '404':
    'This instance does not know the branch, and another one may. This is neither a vote nor an acknowledgement, so the coordinators repeat the request.',
  '409': 'The request is for another service or cluster.',
  '503': 'Busy, or not finished yet. The coordinators repeat the request.',
}

function problems(...more: readonly string[]): Record<string, unknown> {
  const codes = ['400', '401', ...more, '503']
  return Object.fromEntries(codes.map((code) => [code, openApiAnswer('Problem', PROBLEMS[code] ?? '')]))
}
