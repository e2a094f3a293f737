import { parseGid, type Txid } from '../../base/index.ts'
import type { Background } from '../background.ts'
import type { DatabaseBranch } from '../branches/database-branch.ts'
import type { Ending } from '../hooks.ts'

/** After this many looks, which take some minutes, the outcome counts as unknown. */
const LOOKS_MAX = 60

/**
 * Finds out how the prepared branches of a joined call end, for its hooks. The transaction's outcome alone would not tell, because it may
 * commit without this call. Any process may end the branches, so only their databases know. Never rejects.
 */
export async function endingOf(
  txid: Txid,
  prepared: readonly DatabaseBranch[],
  background: Background,
): Promise<Ending> {
  let ending: Ending = 'unknown'
  const look = async (): Promise<boolean> => {
    const ask = ({ resource, session, record }: DatabaseBranch) =>
      resource.inDoubt.evidence(parseGid(session!.gid)!, record.evidence)
    const found = new Set(await Promise.all(prepared.map(ask)))
    if (found.has('none')) return false
    if (found.size === 1) ending = found.has('committed') ? 'committed' : 'rolledBack'
    return true
  }
  await background.repeat({ txid, work: 'hooks' }, look, { attemptsMax: LOOKS_MAX })
  return ending
}
