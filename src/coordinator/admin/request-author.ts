import * as z from 'zod'
import { type Authorizer, actionOf, type Caller, type Denial } from '../access/index.ts'
import type { Approvals, RequireApproval } from './approvals.ts'

const credentials = z.object({
  certificate: z.object({ names: z.array(z.string()), serial: z.string() }).optional(),
  tokenSha256: z.hex().length(64).optional(),
})

/** The fields that any request may have in addition to the parameters of its method. */
const envelope = z.looseObject({
  /** From a coordinator's HTTP gateway, which has verified the credentials. */
  onBehalfOf: z.object({ name: z.string().min(1).max(200), address: z.string().max(200), credentials }).optional(),
  /** Skips the approval by a second operator. Requires a coordinator's certificate and key. */
  alone: z.literal(true).optional(),
})

/** An authorized request, and the caller that is accountable for it. */
export interface AuthorizedRequest {
  readonly parameters: unknown
  /** The operator, if a gateway forwarded the request; otherwise the caller itself. */
  readonly caller: Caller
  readonly isAlone: boolean
}

/** The author of a request that is being executed. */
export interface RequestAuthor {
  readonly caller: Caller
  /** The address and authenticated name of the requesting operator (not the approver), for the log record. */
  readonly from: string
  readonly requireApproval: RequireApproval
}

/**
 * Identifies the author of a request and checks their permissions. A coordinator is trusted to act on behalf of others,
 * because as a member of the fleet it can write any record to the log anyway.
 */
export function authorizeRequest(
  access: Authorizer,
  approvals: Pick<Approvals, 'isNeeded'>,
  sender: Caller,
  method: string,
  request: unknown,
): AuthorizedRequest | Denial {
  const { onBehalfOf, alone, ...parameters } = envelope.parse(request)
  if ((onBehalfOf !== undefined || alone) && !sender.isCoordinator) {
    const what = alone ? '--alone' : 'a request on behalf of another caller'
    const message = `${what} needs the certificate and key of a coordinator, and ${sender.name ?? 'this caller'} at ${sender.address} has none. Nothing was changed`
    return { code: 'ACCESS_DENIED', message }
  }
  if (onBehalfOf !== undefined) {
    const address = `${onBehalfOf.address}, by the console of ${sender.name}`
    // This node's rules decide, because those of the gateway may be outdated.
    const operator = access.callerWith(address, onBehalfOf.credentials)
    return access.denialOf(operator, actionOf(method, parameters)) ?? { parameters, caller: operator, isAlone: false }
  }
  // A coordinator's key replaces the approval, and grants no other operator permission.
  const isAlone = alone === true && approvals.isNeeded && mayNeedApproval(method, parameters)
  const denial = isAlone ? undefined : access.denialOf(sender, actionOf(method, parameters))
  return denial ?? { parameters, caller: sender, isAlone }
}

function mayNeedApproval(method: string, { mean = 'asDecided', force }: Readonly<Record<string, unknown>>): boolean {
  return method === 'settle.force' ? mean !== 'asDecided' : method.startsWith('members.') && force !== undefined
}
