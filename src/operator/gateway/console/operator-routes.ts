import {
  AdminRefusedError,
  type AskOptions,
  askLeader,
  CoordinatorUnreachableError,
  type LeaderQuestionName,
  type LeaderQuestions,
} from '../../../coordinator/admin-api/index.ts'
import { type GatewayResponse, json, problemResponse, read } from '../http/response.ts'
import type { GatewayRequest, GatewayRoute } from '../http/route.ts'
import { acknowledgeRequest, branchNumberSchema, settleRequest, txidSchema } from '../transactions/schemas.ts'
import { describeResult } from './model/format.ts'

/** An override takes four steps, each of which waits for a database or the log. */
const OVERRIDE_MS_MAX = 20_000
const STEP_MS_MAX = 4_000

export interface OperatorRoutesParts {
  /** The coordinators that may lead. */
  readonly addresses: () => Promise<readonly string[]>
  readonly ask: Omit<AskOptions, 'timeoutMs'>
  /** Whether the fleet has roles: then the leader needs to know on whose behalf a gateway asks. */
  readonly hasRoles: () => boolean
}

/** Operators' overrides, from the console or a program. The leader checks and records them like those from the CLI. */
export function operatorRoutes(parts: OperatorRoutesParts): readonly GatewayRoute[] {
  const order =
    <M extends LeaderQuestionName>(
      questionOf: (request: GatewayRequest) => LeaderQuestions[M]['question'] & { readonly method: M },
      describe: (answer: LeaderQuestions[M]['answer']) => string,
    ): GatewayRoute['handle'] =>
    async (request) => {
      const { name = 'a caller without a name', address, credentials } = request.caller
      const onBehalfOf = parts.hasRoles() ? { name, address, credentials } : undefined
      const options = { ...parts.ask, timeoutMs: OVERRIDE_MS_MAX, ...(onBehalfOf && { onBehalfOf }) }
      try {
        const answer = await askLeader<M>(await parts.addresses(), questionOf(request), options)
        return json(200, { message: describe(answer) })
      } catch (thrown) {
        return refusalOf(thrown)
      }
    }
  return [
    {
      method: 'POST',
      path: '/v1/transactions/{txid}/branches/{branch}/settle',
      action: 'settle.force',
      handle: order(
        ({ parameters, body, caller }) => ({
          method: 'settle.force',
          txid: read(txidSchema, parameters.txid),
          branch: read(branchNumberSchema, parameters.branch),
          ...read(settleRequest, body),
          by: caller.name ?? 'the console',
          waitMs: STEP_MS_MAX,
        }),
        ({ settlement }) => describeResult(settlement),
      ),
    },
    {
      method: 'POST',
      path: '/v1/transactions/{txid}/acknowledge',
      action: 'settle.acknowledge',
      handle: order(
        ({ parameters, body, caller }) => ({
          method: 'settle.acknowledge',
          txid: read(txidSchema, parameters.txid),
          ...read(acknowledgeRequest, body),
          by: caller.name ?? 'the console',
        }),
        () => 'Acknowledged.',
      ),
    },
    {
      method: 'POST',
      path: '/v1/approvals/{code}',
      action: 'approve',
      handle: order(
        ({ parameters }) => ({ method: 'approve', code: parameters.code ?? '' }),
        (answer) => ('settlement' in answer ? describeResult(answer.settlement) : 'The members were changed.'),
      ),
    },
  ]
}

function refusalOf(thrown: unknown): GatewayResponse {
  if (thrown instanceof CoordinatorUnreachableError) return problemResponse(503, thrown.code, thrown.message)
  if (!(thrown instanceof AdminRefusedError)) throw thrown
  const { refusal, message, retryable } = thrown
  // The override is stored until a second operator approves it.
  if (refusal === 'APPROVAL_NEEDED') return json(202, { code: refusal, message, retryable })
  return problemResponse(refusal === 'ACCESS_DENIED' ? 403 : retryable ? 503 : 409, refusal, message)
}
