import { type ClusterId, makeGid, parseGid } from '../../../src/base/index.ts'
import {
  type Access,
  type BranchIdentity,
  BranchLifecycle,
  beginInSession,
  CALL_MS_MAX,
  type ErrorClassifier,
  type PhaseTwoVerb,
  type PreparedBranches,
  type Resource,
  ResourceUnavailableError,
  type SettleResult,
  StatementQueue,
  withCrashPoints,
  withSession,
} from '../../../src/databases/sql/index.ts'
import { SimSteps, settleIn } from './branch-steps.ts'
import { ConnectionPool, type DatabaseConnection } from './connections.ts'
import { simDecisionStore } from './decision-store.ts'
import { ENGINES, type Engine } from './engine.ts'
import type { HostProcess } from './host.ts'
import { DatabaseRefusedError } from './refusal.ts'
import { ONLY_ROW, SERVER_TABLE } from './server.ts'
import { SimSession } from './sim-session.ts'

export interface SimResourceOptions {
  /** The database's name, which is also its address. */
  readonly name: string
  readonly engine: Engine
  /** The size of the pool. */
  readonly sessions: number
  /** Whether branches leave witness rows. */
  readonly witness: boolean
}

const isRefusal = (error: unknown): boolean => error instanceof DatabaseRefusedError
const ERRORS: ErrorClassifier = {
  isRefusal,
  provesNoCommit: isRefusal,
  explainAccess: (resource, thrown) =>
    new ResourceUnavailableError(resource, (thrown as Error).message, { cause: thrown }),
}

/** Makes a simulated database a participant, with a pool in the process `host`. */
export function simResource(host: HostProcess, options: SimResourceOptions): Resource<SimSession> {
  const { name, engine, sessions, witness } = options
  const { clock } = host
  const rules = ENGINES[engine]
  const access: Access<DatabaseConnection> = {
    resource: name,
    driver: new ConnectionPool(host, name, sessions),
    errors: ERRORS,
    clock,
  }
  return {
    name,
    kind: engine === 'postgres' ? 'postgres' : 'mysql',
    inDoubt: inDoubt(access),
    decisionStore: () => simDecisionStore(access),
    check: async () => [],
    begin: (identity, { signal } = {}) =>
      beginInSession(access, identity.txid, signal, async (held) => {
        await held.run({ kind: 'begin' })
        const gid = makeGid(identity.cluster, identity.txid, identity.branch)
        const queue = new StatementQueue({ gid, resource: name, rules: {}, clock })
        const steps = new SimSteps({ resource: name, gid, identity, queue, rules, witness })
        const guard = () => new SimSession(held, queue)
        return new BranchLifecycle({ gid, guard, queue, access, held, steps, hasServerSessionId: true })
      }),
  }
}

/** The resolver's view of the database. */
function inDoubt(access: Access<DatabaseConnection>): PreparedBranches {
  const { resource } = access
  const gidOf = ({ cluster, txid, branch }: BranchIdentity) => makeGid(cluster, txid, branch)
  const call = <T>(work: (session: DatabaseConnection) => Promise<T>): Promise<T> =>
    withSession(access, CALL_MS_MAX, work)
  const settle = (identity: BranchIdentity, verb: PhaseTwoVerb): Promise<SettleResult> =>
    call((session) => settleIn(session, resource, gidOf(identity), verb))
  const listIn = async (session: DatabaseConnection, cluster: ClusterId | undefined) =>
    (await session.run({ kind: 'list' })).flatMap(({ gid, ageMs }) => {
      const identity = parseGid(gid)
      return identity !== undefined && identity.cluster === (cluster ?? identity.cluster)
        ? [{ gid, ...identity, ageMs }]
        : []
    })
  return {
    list: async (cluster) => await call((session) => listIn(session, cluster)),
    listOnPrimary: (cluster) =>
      call(async (session) => {
        const server = await session.run({ kind: 'read', table: SERVER_TABLE, key: ONLY_ROW, isLocked: false })
        return server?.isStandby === 1 ? undefined : listIn(session, cluster)
      }),
    commit: (identity) => settle(identity, 'COMMIT'),
    abort: (identity) => settle(identity, 'ROLLBACK'),
    evidence: (identity, token) => {
      const question = { kind: 'evidence', gid: gidOf(identity), token } as const
      return withCrashPoints('evidence', identity.txid, resource, () => call((session) => session.run(question)))
    },
    forgetEvidence: (_cluster, beforeMs) => call((session) => session.run({ kind: 'forget', beforeMs })),
    close: async () => {},
  }
}
