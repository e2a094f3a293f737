import { toError } from '../../../base/index.ts'
import { ResourceUnavailableError } from '../../../databases/sql/index.ts'
import type { Holder } from '../../commit/index.ts'
import type { HttpService } from './http-service.ts'

/**
 * A service with a URL as a holder. It lists only branches whose transaction can't be running any more.
 *
 * @param service the caller closes it
 */
export function serviceHolder(name: string, service: HttpService): Holder {
  const unavailable = (cause: unknown): never => {
    throw new ResourceUnavailableError(service.name, toError(cause).message, { cause, kind: 'service' })
  }
  return {
    name,
    vote: ({ txid, branch }, limitMs, trace) =>
      service.prepare(txid, branch, limitMs, trace).then((vote) => ({ vote }), unavailable),
    decide: ({ txid, branch }, decision, trace) => service.decide(txid, branch, decision, trace).catch(unavailable),
    inDoubt: () => service.inDoubt().catch(unavailable),
    isVote: (gid, proof) => service.isVote(gid, proof),
  }
}
