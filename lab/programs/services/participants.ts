import type * as Core from '../../../src/exports/concordat.ts'
import type * as Http from '../../../src/exports/http.ts'
import type * as Own from '../../../src/exports/participant.ts'
import { SIDES, type Side } from '../program.ts'
import type { Untyped } from '../stacks/client.ts'
import { TICKET } from './frameworks.ts'
import type { HandlerFault, ServiceSetup } from './program.ts'

export interface Sql {
  query(text: string): Promise<unknown>
}

/** What a service does for one branch. */
export type BranchHandlers = Readonly<Record<'work' | 'prepare' | 'commit' | 'abort', (sql: Sql) => unknown>>

/** A service with its own handlers, whose journal is in one of the two databases. */
export interface OwnService {
  /** Enlists the service and calls it. `fault` determines the instance that does the work. @returns true if it has voted in its response */
  call(tx: Core.Transaction, handlers: BranchHandlers, fault: HandlerFault | undefined): Promise<unknown>
  isIdle(): boolean
  close(): Promise<void>
}

export interface OwnServiceParts {
  readonly setup: ServiceSetup
  readonly url: string
  readonly load: (name: string) => Promise<Untyped>
  readonly options: Pick<Own.ParticipantOptions, 'coordinators' | 'cluster' | 'logger'>
}

const POOL_SIZE = 10
/** Longer than a journal tries to record ordinary failed work. */
const CROWDED_SECONDS = 2.2

export function serviceNameOf(side: Side): string {
  return `own-${side}`
}

/** The oracle knows only databases, so this replaces the name of a service in BRANCH_ESCAPED with that of its database. `named` keeps it. */
export function nameDatabasesIn(error: Untyped): unknown {
  if (error?.code !== 'BRANCH_ESCAPED') return error
  const sideOf = (name: string): string => SIDES.find((side) => serviceNameOf(side) === name) ?? name
  const named = [error.resource, ...(error.resources ?? [])]
  return Object.assign(error, { named, resource: sideOf(error.resource), resources: error.resources?.map(sideOf) })
}

export async function startOwnService(side: Side, { setup, url, load, options }: OwnServiceParts): Promise<OwnService> {
  const { outside, service }: typeof Core = await load('concordat')
  const { participant, postgresJournal, mysqlJournal }: typeof Own = await load('participant')
  const { httpParticipant }: typeof Http = await load('http')
  const isPostgres = setup.stacks[side].server === 'postgres'
  const driver = isPostgres
    ? (await import('../stacks/pg.ts')).PG
    : (await import('../stacks/mysql2.ts')).mysqlDriver(true)
  const pool: Untyped = driver.createPool(url, POOL_SIZE)
  await pool.query('drop table if exists concordat_journal, concordat_journal_meta')

  const name = serviceNameOf(side)
  const branches = new Map<string, BranchHandlers>()
  const run =
    (handler: keyof BranchHandlers) =>
    ({ gid }: Own.BranchKey, sql: Sql): Untyped =>
      branches.get(gid)?.[handler](sql)
  const { coordinators, ...common } = options
  const journalIn = (its: Untyped): Untyped =>
    isPostgres ? postgresJournal(its, { create: true }) : mysqlJournal(its, { create: true, allowUnflushed: true })
  const shared = {
    ...common,
    name,
    journal: journalIn(pool),
    prepare: run('prepare'),
    commit: run('commit'),
    abort: run('abort'),
  }
  const own = await participant<Untyped>({ ...shared, coordinators })
  const other = await httpParticipant<Untyped>({ ...shared, credentials: 'none' })
  const small: Untyped = driver.createPool(url, 1)
  const crowded = await httpParticipant<Untyped>({ ...shared, journal: journalIn(small), credentials: 'none' })
  return {
    async call(tx, handlers, fault) {
      const ticket = (await tx.enlist(service(name))).headers()[TICKET]!
      const instance = fault === 'escaping-work-crowded' ? crowded : fault === 'escaping-work-elsewhere' ? other : own
      const work = ({ gid }: Own.BranchKey, sql: Sql): unknown => {
        if (instance === crowded) small.query(`do sleep(${CROWDED_SECONDS})`).catch(() => {})
        return branches.set(gid, handlers).get(gid)!.work(sql)
      }
      return outside(() => instance.work(ticket, work))
    },
    isIdle: () => own.open().length === 0,
    async close() {
      await Promise.all([own, other, crowded].map((each) => each.close()))
      await Promise.all([pool.end(), small.end()])
    },
  }
}
