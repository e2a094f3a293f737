import { InvalidOptionsError, isParticipantName, PARTICIPANT_NAME_RULE } from '../../base/index.ts'

/** A service that takes part in transactions. `name` is the one under which the coordinators know it. */
export interface Service {
  readonly kind: 'service'
  readonly name: string
}

/**
 * Names a service for `tx.enlist`. The coordinators must know it: an instance has connected, or it is configured there.
 *
 * @param name 1 to 64 characters of `A-Z a-z 0-9 . _ -`
 * @throws InvalidOptionsError
 * @example
 * import { service } from 'concordat'
 *
 * const payments = service('payments')
 * await concordat.transaction(async (tx) => {
 *   const branch = await tx.enlist(payments)
 *   const response = await fetch('http://payments/charge', { method: 'POST', headers: branch.headers() })
 *   if (!response.ok) throw new Error(`the payment failed with status ${response.status}`)
 * })
 */
export function service(name: string): Service {
  if (typeof name !== 'string' || !isParticipantName(name)) {
    throw new InvalidOptionsError('name', PARTICIPANT_NAME_RULE, name)
  }
  return { kind: 'service', name }
}
