import { hit, isArmed, parseGid } from '../../base/index.ts'

/** The statements that have crash points. */
export type CrashPointStep = 'prepare' | 'commit' | 'rollback' | 'one-phase' | 'evidence'

/**
 * Sends a statement with three crash points: before sending, after sending, and after the answer (or error).
 *
 * @param id a gid or a txid
 * @param resource the name under which the coordinators know the database
 */
export function withCrashPoints<T>(
  step: CrashPointStep,
  id: string,
  resource: string,
  send: () => Promise<T>,
): Promise<T> {
  return isArmed() ? watched(step, parseGid(id)?.txid ?? id, resource, send) : send()
}

async function watched<T>(step: CrashPointStep, txid: string, resource: string, send: () => Promise<T>): Promise<T> {
  hit(`database.${step}.before-send`, txid, resource)
  const answer = send()
  hit(`database.${step}.sent`, txid, resource)
  try {
    return await answer
  } finally {
    hit(`database.${step}.answered`, txid, resource)
  }
}

export function phaseTwoStep(verb: 'COMMIT' | 'ROLLBACK'): 'commit' | 'rollback' {
  return verb === 'COMMIT' ? 'commit' : 'rollback'
}
