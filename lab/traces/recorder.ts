import type { Txid } from '../../src/base/index.ts'
import type {
  BranchSession,
  DecisionStore,
  DeferredCommitRow,
  PreparedBranch,
  Resource,
} from '../../src/databases/sql/index.ts'
import { recordedTables, type Write } from './recorded-tables.ts'
import type { Call, Database, Results, TraceEvent } from './trace.ts'

/** The trace of one transaction. All replicas run in this process, so one counter orders their requests and replies. */
export class Recording {
  /** Set when the transaction begins, before any statement is sent. */
  txid = '' as Txid
  time = 0
  readonly events: TraceEvent[] = []
}

const done = () => 'done' as const
const same = <T>(value: T): T => value
const kindOf = <T>({ kind }: { readonly kind: T }): T => kind

type Methods<T> = { [Name in keyof T]?: (original: NonNullable<T[Name]>) => T[Name] }

/** Replaces methods on the object itself, because the client recognizes a resource by its identity. */
function intercept<T extends object>(target: T, methods: Methods<T>): T {
  for (const [name, replace] of Object.entries(methods) as [keyof T, (original: unknown) => T[keyof T]][]) {
    const original = target[name]
    if (typeof original === 'function') target[name] = replace(original.bind(target))
  }
  return target
}

/** Records the calls of one replica at the interfaces `Resource` and `DecisionStore`. It passes every argument and result on unchanged. */
export class Recorder {
  readonly #recording: Recording
  readonly #replica: string
  readonly #onCall: (call: Call, database: Database) => void
  #deferred: DeferredCommitRow | undefined
  #isStopped = false

  /** @param onCall called before the first message of each call is sent */
  constructor(recording: Recording, replica: string, onCall: (call: Call, database: Database) => void = () => {}) {
    this.#recording = recording
    this.#replica = replica
    this.#onCall = onCall
  }

  /** The calls that are running remain unanswered. */
  crash(): void {
    this.begin('crash', 'flights')('done')
    this.#isStopped = true
  }

  /** @returns a function that records the reply */
  begin<C extends Call>(call: C, database: Database, since?: number): (result: Results[C] | undefined) => void {
    if (this.#isStopped) return () => {}
    const recording = this.#recording
    const event = { replica: this.#replica, call, database, start: since ?? ++recording.time }
    recording.events.push(event)
    this.#onCall(call, database)
    return (result) => {
      if (result !== undefined && !this.#isStopped) Object.assign(event, { end: ++recording.time, result })
    }
  }

  attach(resource: Resource<unknown>): void {
    // A listing covers a whole server, and so may be made through `flights`.
    const preparing = resource.kind === 'postgres' ? 'hotels' : 'cars'
    const settle =
      (call: 'commit' | 'roll back') =>
      (end: Resource<unknown>['inDoubt']['commit']) =>
      (branch: Parameters<typeof end>[0]) =>
        this.#isOurs(branch) ? this.record(call, preparing, () => end(branch), kindOf) : end(branch)
    const list = <T extends readonly PreparedBranch[] | undefined>(
      call: 'list' | 'list for cleanup',
      isWholeServer: boolean | undefined,
      work: () => Promise<T>,
    ): Promise<T> =>
      resource.name === preparing || isWholeServer === true || resource.kind === 'mysql'
        ? this.record(call, preparing, work, (all) => all && (all.some(this.#isOurs) ? 'prepared' : 'absent'))
        : work()
    intercept(resource.inDoubt, {
      commit: settle('commit'),
      abort: settle('roll back'),
      list: (work) => (cluster, options) => list('list', options?.isWholeServer, () => work(cluster, options)),
      listOnPrimary: (work) => (cluster, options) =>
        list('list for cleanup', options?.isWholeServer, () => work(cluster, options)),
      evidence: (read) => (branch, token) =>
        this.#isOurs(branch)
          ? this.record('evidence', preparing, () => read(branch, token), same)
          : read(branch, token),
    })
    intercept(resource, {
      begin: (begin) => async (identity, options) => {
        if (!this.#isOurs(identity)) return begin(identity, options)
        const database = resource.name as Database
        return this.#branch(await this.record('begin', database, () => begin(identity, options), done), database)
      },
      decisionStore: (open) => (options) => this.#store(open(options), resource.kind === 'mysql'),
    })
  }

  #branch(branch: BranchSession<unknown>, database: Database): BranchSession<unknown> {
    return intercept(branch, {
      prepare: (prepare) => () =>
        this.record('prepare', database, prepare, ({ kind }) => (kind === 'unknown' ? undefined : kind)),
      commit: (commit) => () => this.record('commit', database, commit, kindOf),
      abort: (abort) => () => this.record('roll back', database, abort, kindOf),
      commitOnePhase: (commit) => async (waitMs) => {
        const reply = this.begin('decide', database)
        try {
          await commit(waitMs)
          reply('committed')
        } catch (error) {
          const isRefused = ['BRANCH_ABORTED', 'BRANCH_ENDED'].includes((error as { code: string }).code)
          if (this.#deferred?.refusal === 'duplicate') reply('duplicate')
          else if (isRefused || branch.wasTerminated) reply('refused')
          throw error
        }
      },
    })
  }

  /** @param hasSnapshots whether all reads of a transaction see the state at its first one */
  #store(store: DecisionStore, hasSnapshots: boolean): DecisionStore {
    return intercept(store, {
      insertCommitRow: (insert) => (branch, row) =>
        this.#isOurs(row) ? this.record('insert', 'flights', () => insert(branch, row), same) : insert(branch, row),
      deferCommitRow: (defer) => (branch, row) => {
        this.#deferred = defer(branch, row)
        if (this.#deferred !== undefined && this.#isOurs(row)) this.begin('defer row', 'flights')('done')
        return this.#deferred
      },
      transact: (transact) => async (work) => {
        let replies: readonly ((result: 'done') => void)[] = []
        const result = await transact(async (tables) => {
          const writes: Write[] = []
          const snapshotTime = hasSnapshots ? ++this.#recording.time : undefined
          const value = await work(
            recordedTables(tables, {
              record: this.record.bind(this),
              txid: this.#recording.txid,
              writes,
              snapshotTime,
            }),
          )
          replies = writes.map((write) => this.begin(write, 'flights'))
          return value
        })
        for (const reply of replies) reply('done')
        return result
      },
    })
  }

  async record<C extends Call, T>(
    call: C,
    database: Database,
    work: () => Promise<T>,
    result: (value: T) => Results[C] | undefined,
    since?: number,
  ): Promise<T> {
    const reply = this.begin(call, database, since)
    const value = await work()
    reply(result(value))
    return value
  }

  readonly #isOurs = ({ txid }: { readonly txid: Txid }): boolean => txid === this.#recording.txid
}
