import * as z from 'zod'
import type { Credentials } from '../access/index.ts'
import { type Authorizer, actionOf, type Caller, type Denial } from '../access/index.ts'
import type { AccessConfig } from '../config/index.ts'
import type { Approvals, RequireApproval } from './approvals.ts'

const credentials = z.object({
  certificate: z.object({ names: z.array(z.string()), serial: z.string() }).optional(),
  tokenSha256: z.hex().length(64).optional(),
})

/** What a request may have besides the parameters of its method. */
const envelope = z.looseObject({
  /** From a coordinator's HTTP gateway, which has verified the credentials. Older releases send only the name. */
  onBehalfOf: z
    .object({ name: z.string().min(1).max(200), address: z.string().max(200), credentials: credentials.optional() })
    .optional(),
  /** From an operator who has no second person, and the key of a coordinator. */
  alone: z.literal(true).optional(),
})

/** A request, and who may be held responsible for it. */
export interface AuthorizedRequest {
  readonly parameters: unknown
  /** The operator, if a gateway passed the request on; else the caller itself. */
  readonly caller: Caller
  readonly isAlone: boolean
}

/** Who gives an order that is carried out. */
export interface RequestAuthor {
  readonly caller: Caller
  /** The address and proven name of the first person, for the log. */
  readonly from: string
  readonly requireApproval: RequireApproval
}

/**
 * Finds out who gives an order, and whether this caller may. A coordinator is trusted with the names of others, because as a
 * member of the fleet it can write any record into the log anyway.
 */
export function authorizeRequest(
  access: Authorizer,
  approvals: Pick<Approvals, 'isNeeded'>,
  sender: Caller,
  method: string,
  question: unknown,
): AuthorizedRequest | Denial {
  const { onBehalfOf, alone, ...parameters } = envelope.parse(question)
  if ((onBehalfOf !== undefined || alone) && !sender.isCoordinator) {
    const what = alone ? '--alone' : 'an order on behalf of another caller'
    const message = `${what} needs the certificate and key of a coordinator, and ${sender.name ?? 'this caller'} at ${sender.address} has none. Nothing was changed`
    return { code: 'ACCESS_DENIED', message }
  }
  if (onBehalfOf !== undefined) {
    const address = `${onBehalfOf.address}, by the console of ${sender.name}`
    // This node's rules decide, because those of the gateway may be outdated.
    const operator = access.callerWith(
      address,
      onBehalfOf.credentials ?? credentialsNamed(onBehalfOf.name, access.rules),
    )
    return access.denialOf(operator, actionOf(method, parameters)) ?? { parameters, caller: operator, isAlone: false }
  }
  // The key of a coordinator replaces the second person, and gives no other right of operators.
  const isAlone = alone === true && approvals.isNeeded && mayNeedApproval(method, parameters)
  const denial = isAlone ? undefined : access.denialOf(sender, actionOf(method, parameters))
  return denial ?? { parameters, caller: sender, isAlone }
}

/** The operator's token with this name, or else a certificate with it. */
function credentialsNamed(name: string, rules: AccessConfig | undefined): Credentials {
  const token = rules?.tokens.find((each) => each.name === name && each.role === 'operator')
  return token === undefined ? { certificate: { names: [name], serial: '' } } : { tokenSha256: token.sha256 }
}

function mayNeedApproval(method: string, { mean = 'asDecided', force }: Readonly<Record<string, unknown>>): boolean {
  return method === 'settle.force' ? mean !== 'asDecided' : method.startsWith('members.') && force !== undefined
}
