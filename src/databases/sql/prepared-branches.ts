import type { BranchId, ClusterId, Gid, Txid } from '../../base/index.ts'
import { BRANCHES_MAX, type Clock, GID_PREFIX, makeGid, parseGid, slotOf, waitAtMost } from '../../base/index.ts'
import type { WitnessEvidence } from '../../protocol/index.ts'

/** Which branch of which transaction; a database adapter makes its gid or XA xid from it. */
export interface BranchIdentity {
  readonly cluster: ClusterId
  readonly txid: Txid
  readonly branch: BranchId
}

/** A branch that was prepared, and is no longer listed. Without `branch`, every branch of a transaction of which none is listed. */
export type UnlistedBranch = Omit<BranchIdentity, 'branch'> & { readonly branch?: BranchId }

/** Where on its server a branch has worked, as far as that is known. */
export interface BranchPlace {
  /** What `prepare` returned as evidence. */
  readonly token?: string | undefined
  readonly database?: string | undefined
}

/** The result of COMMIT or ROLLBACK of a prepared branch. */
export type SettleResult =
  | { readonly kind: 'done' }
  /** The database does not know the gid. This is not success: ask for evidence. */
  | { readonly kind: 'unknownGid' }
  /** Its session still holds it (MariaDB: the preparing session lives). Try again later. */
  | { readonly kind: 'busy' }

/** What a database can prove about a branch that it does not list as prepared. */
export type Evidence = 'committed' | 'aborted' | 'none'

/** One of Concordat's prepared branches, as the database lists it. */
export interface PreparedBranch {
  readonly gid: Gid
  readonly cluster: ClusterId
  readonly txid: Txid
  readonly branch: BranchId
  /** How long it has been prepared, by the database's clock; undefined where it keeps no time (XA). */
  readonly ageMs: number | undefined
  /** False: it never voted commit. Only services list such branches. Default true. */
  readonly isPromised?: boolean
  /** A service has voted without PREPARE, so the commit request may not have named the branch. */
  readonly isEarly?: boolean
  /** Only with `isWholeServer`: the server's name of its database, if it can't be ended from the one that listed it. */
  readonly database?: string
}

export interface ListOptions {
  /** Includes the other databases of the server. XA always does. */
  readonly isWholeServer?: boolean
  /** Called if a database needs `retireHelpers`. @param database as in `PreparedBranch` */
  readonly onAbandonedHelper?: (database: string | undefined) => void
}

/** Finds and settles prepared branches from any process. Every call may throw ResourceUnavailableError. */
export interface PreparedBranches {
  /** All prepared branches of `cluster`, or of every cluster. Foreign prepared transactions are not listed. */
  list(cluster?: ClusterId, options?: ListOptions): Promise<readonly PreparedBranch[]>
  /**
   * The same, but undefined on a standby or a replica, whose list may lack branches.
   *
   * @param options `isDurable`: waits until a synchronous standby has the end of every branch that is not listed
   */
  listOnPrimary?(
    cluster: ClusterId | undefined,
    options?: ListOptions & { readonly isDurable?: boolean },
  ): Promise<readonly PreparedBranch[] | undefined>
  /**
   * The branch if it is prepared, with the evidence that `prepare` would have returned. Without this method, callers
   * use `list`, which returns no evidence.
   *
   * @param reported the evidence that `prepare` did return, so the branch was durable then. It spares the work of deriving that again
   */
  find?(identity: BranchIdentity, reported?: string): Promise<{ readonly evidence: string | undefined } | undefined>
  commit(identity: BranchIdentity): Promise<SettleResult>
  abort(identity: BranchIdentity): Promise<SettleResult>
  /**
   * Call it before a decision is given up. Absent if every prepared branch is listed.
   *
   * @throws ResourceMisconfiguredError if one of them is hidden: still prepared, and listed again only after a restart
   */
  confirmEnded?(branches: readonly UnlistedBranch[], place?: BranchPlace): Promise<void>
  /** @param token what `prepare` returned as evidence, if it is known */
  evidence(identity: BranchIdentity, token: string | undefined): Promise<Evidence>
  /** The witness rows of `gids` (see `matchWitnessRows`), which prove that they committed. Without this method, there are none. */
  witnessed?(gids: readonly Gid[]): Promise<readonly Gid[]>
  /**
   * Forgets evidence kept in the database (witness rows) of transactions made before `beforeMs` (txid time).
   *
   * @param options `needsHorizon`: whether `WitnessRows.horizonMs` must show the deletion. That needs the privilege INSERT, and
   * is limited to this database's own table, because the caller has compared only its rows
   */
  forgetEvidence(cluster: ClusterId, beforeMs: number, options?: { readonly needsHorizon?: boolean }): Promise<void>
  /** Rolls back the helper transactions of the level `globally serializable` that dead processes have left, and that no branch needs. */
  retireHelpers?(): Promise<void>
  /** Absent if branches write no witness rows that could be compared with the decisions. */
  readonly witnesses?: WitnessRows | undefined
  close(): Promise<void>
}

/** Reveals commits that a failover lost. Every call may throw ResourceUnavailableError, also if rows may be hidden from this user. */
export interface WitnessRows {
  /** Identifies this run of the server. Changes after a restart, a failover or a restore. */
  serverRun(): Promise<string>
  /**
   * Those of `gids` that have no row; see `matchWitnessRows`.
   *
   * @param table the table that their evidence names; empty if the database has only one
   */
  missing(gids: readonly Gid[], table: string): Promise<readonly Gid[]>
  /** The first rows of a range, in the order of their txids. Undefined if the table is optional, and this user may not use it. */
  page(range: WitnessRange): Promise<readonly WitnessEntry[] | undefined>
  /** Rows of txids that were made before this time may have been deleted. Undefined if no deletion is recorded, and one may have occurred. */
  horizonMs(cluster: ClusterId): Promise<number | undefined>
}

export interface WitnessRange {
  readonly cluster: ClusterId
  readonly after: Txid
  readonly last: Txid
  readonly limit: number
}

export interface WitnessEntry {
  readonly txid: Txid
  /** In MySQL the only branch of a transaction writes a row too, and commits without a decision. */
  readonly commit: 'prepared' | 'alone' | 'either'
}

/** The end of a SELECT from a witness table, for `WitnessRows.page`. */
export function witnessRowsIn({ cluster, after, last, limit }: WitnessRange): string {
  const behind = (txid: Txid): string => `'${GID_PREFIX}${cluster}_${txid}_z'`
  return `WHERE gid > ${behind(after)} AND gid < ${behind(last)} ORDER BY gid LIMIT ${limit}`
}

/** What the gids of each transaction among `gids` begin with. */
export function gidPrefixesOf(gids: readonly Gid[]): readonly string[] {
  return [...new Set(gids.map((gid) => gid.slice(0, gid.lastIndexOf('_') + 1)))]
}

/** Compares `gids` with the rows of their transactions. The gid of a slot matches any execution in it, because at most one commits. */
export function matchWitnessRows(
  gids: readonly Gid[],
  rows: readonly Gid[],
): Record<'present' | 'missing', readonly Gid[]> {
  const namesOf = (row: Gid): Gid[] => [row, row.replace(/\d+$/, (number) => String(slotOf(Number(number)))) as Gid]
  const [asked, found] = [new Set(gids), new Set(rows.flatMap(namesOf))]
  return {
    present: rows.filter((row) => namesOf(row).some((name) => asked.has(name))),
    missing: gids.filter((gid) => !found.has(gid)),
  }
}

/** The branches of a transaction whose witness rows prove that they committed. Never rejects. */
export async function committedSiblings(
  databases: readonly { readonly name: string; readonly inDoubt: Pick<PreparedBranches, 'witnessed'> }[],
  { cluster, txid }: Omit<BranchIdentity, 'branch'>,
  clock: Clock,
  waitMs: number,
): Promise<WitnessEvidence> {
  const gids = Array.from({ length: BRANCHES_MAX }, (_, branch) => makeGid(cluster, txid, branch as BranchId))
  const asked = databases.map(async ({ name, inDoubt }) => {
    const rows = inDoubt.witnessed?.(gids).catch(() => undefined)
    return { name, witnessed: rows === undefined ? [] : await waitAtMost(clock, waitMs, rows) }
  })
  const answers = await Promise.all(asked)
  return {
    committed: answers.flatMap(({ name, witnessed = [] }) =>
      witnessed.map((gid) => ({ branch: parseGid(gid)!.branch, resource: name })),
    ),
    unread: answers.filter(({ witnessed }) => witnessed === undefined).map(({ name }) => name),
  }
}
