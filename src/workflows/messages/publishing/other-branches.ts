import { parseTxid } from '../../../base/index.ts'
import type { Concordat } from '../../../client/index.ts'
import { type Resource, refuse } from '../../../databases/sql/index.ts'

/** Returns the names of the participants that have not committed yet. Polled until there are none. */
export type Uncommitted = () => Promise<readonly string[]>

/** Finds out whether the other branches of a message's transaction have committed. */
export interface OtherBranches {
  of(txid: string): Uncommitted
  /** For currently visible messages without a recorded txid. Undefined if there is nothing to wait for. */
  ofLegacy(): Uncommitted | undefined
}

const NEEDS_WAIT_FOR =
  "Concordat can't tell whether a message's transaction has committed everywhere, because another log or database decided it " +
  "or an older release took part. List the other databases of your transactions in the outbox's option waitFor, or set it to [] if there are none"

/** @param waitFor see `OutboxOptions.waitFor` */
export function otherBranches(concordat: Concordat, waitFor: readonly Resource<unknown>[] | undefined): OtherBranches {
  const needsWaitFor = (): void => {
    if (waitFor === undefined) throw refuse(NEEDS_WAIT_FOR)
  }
  const unlisted: Uncommitted = async () => {
    needsWaitFor()
    return []
  }
  return {
    of: (txid) => async () => concordat.uncommitted(parseTxid(txid), waitFor ?? [], waitFor ? undefined : needsWaitFor),
    ofLegacy: () => (waitFor?.length ? preparedNow(concordat, waitFor) : unlisted),
  }
}

/**
 * Waits for all branches of this cluster that are prepared at the first call. A message is visible only after all
 * branches of its transaction were prepared, so those that have not committed are among them (S17).
 */
function preparedNow(concordat: Concordat, databases: readonly Resource<unknown>[]): Uncommitted {
  let awaited: ReadonlySet<string> | undefined
  return async () => {
    const cluster = await concordat.cluster()
    const lists = databases.map(async ({ name, inDoubt }) =>
      (await inDoubt.list(cluster)).map(({ gid }) => ({ name, gid })),
    )
    const left = (await Promise.all(lists)).flat().filter(({ gid }) => awaited?.has(gid) ?? true)
    awaited = new Set(left.map(({ gid }) => gid))
    return [...new Set(left.map(({ name }) => name))]
  }
}
