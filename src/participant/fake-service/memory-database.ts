import { type Gid, makeGid } from '../../base/index.ts'
import type { BranchIdentity, PreparedBranch, Resource, SettleResult } from '../../databases/sql/index.ts'

export type BranchState = 'running' | 'prepared' | 'committed' | 'rolledBack'

/** A branch without data, and its own session. A call replaces `work` with itself, and so has the branch's state. */
export interface MemoryBranch extends PreparedBranch {
  work: { state: BranchState }
}

/** A database that stores nothing but the states of its branches. */
export function memoryDatabase(): Resource<MemoryBranch> {
  const branches = new Map<Gid, MemoryBranch>()
  const gidOf = ({ cluster, txid, branch }: BranchIdentity): Gid => makeGid(cluster, txid, branch)
  const list = async () => [...branches.values()].filter(({ work }) => work.state === 'prepared')
  const end = async (identity: BranchIdentity, state: BranchState): Promise<SettleResult> => {
    const work = branches.get(gidOf(identity))?.work
    if (work?.state !== 'running' && work?.state !== 'prepared') return { kind: 'unknownGid' }
    work.state = state
    return { kind: 'done' }
  }
  const isCommitted = (gid: Gid): boolean => branches.get(gid)?.work.state === 'committed'
  const nothing = async (): Promise<undefined> => undefined
  const inDoubt: Resource<MemoryBranch>['inDoubt'] = {
    ...{ list, listOnPrimary: list, forgetEvidence: nothing, close: nothing },
    commit: (identity) => end(identity, 'committed'),
    abort: (identity) => end(identity, 'rolledBack'),
    evidence: async (identity) => (isCommitted(gidOf(identity)) ? 'committed' : 'aborted'),
    witnessed: async (gids) => gids.filter(isCommitted),
    witnesses: { serverRun: async () => '', missing: async () => [], page: nothing, horizonMs: nothing },
  }
  const begin: Resource<MemoryBranch>['begin'] = async (identity) => {
    const gid = gidOf(identity)
    const session: MemoryBranch = { ...identity, gid, ageMs: undefined, work: { state: 'running' } }
    branches.set(gid, session)
    return {
      ...{ gid, session, poisonedBy: undefined, commitOnePhase: nothing, handOver: nothing },
      async prepare() {
        session.work.state = 'prepared'
        return { kind: 'commit', evidence: gid }
      },
      commit: () => inDoubt.commit(identity),
      abort: () => inDoubt.abort(identity),
    }
  }
  return { name: 'memory', kind: 'postgres', begin, inDoubt, check: async () => [] }
}
