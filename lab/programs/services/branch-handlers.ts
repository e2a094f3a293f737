// The handlers of a service for the step `enlist`. See `HANDLER_FAULTS`.
import { rxjs } from '../stacks/rxjs.ts'
import { PlannedError } from '../trace.ts'
import type { BranchHandlers, Sql } from './participants.ts'
import type { Enlist } from './program.ts'
import type { Scope } from './scope.ts'

/** Makes the id of a write, which must exist after a commit if it is `done`, and never if it has `failed`. */
export type NewWrite = (state: 'done' | 'failed') => number

type Handler = BranchHandlers['work']

const SET_ONCE = "select 1 / (current_setting('app.seen', true) is distinct from 'yes')::int; set app.seen = 'yes'"

export function handlersOf({ side, fault }: Enlist, scope: Scope, newWrite: NewWrite): BranchHandlers {
  const id = newWrite('done')
  let isRecorded = false
  const record = async (): Promise<void> => {
    isRecorded = true
  }
  const book: Handler = (sql) => isRecorded && insert(sql, id)
  const usual: BranchHandlers = { work: record, prepare() {}, commit: book, abort() {} }
  const escapeIn = async (sql: Sql): Promise<void> => {
    scope.attempt.lateEscapes.set(side, 'opaque')
    await insert(sql, newWrite('failed'))
    await sql.query('call commits()')
  }
  /** No caller receives the error of these handlers. */
  const escapeUnseen = (escaping: Promise<unknown>): Promise<unknown> =>
    escaping.finally(() => scope.mustWarnOf.push('BRANCH_ESCAPED'))
  switch (fault) {
    case undefined:
    case 'early-vote':
    case 'forbidden-vote':
      return usual
    case 'transient-prepare':
      return scope.isFirstAttempt ? { ...usual, prepare: failTransiently } : usual
    case 'refusing-prepare': {
      const refuse = (cause: unknown): never => {
        scope.attempt.mayAbort = true
        scope.mustNotRetry = 'an error that forbids it'
        throw Object.assign(new PlannedError(false), { cause })
      }
      return { ...usual, prepare: (sql) => failTransiently(sql).catch(refuse) }
    }
    case 'escaping-prepare': {
      const prepare: Handler = (sql) =>
        escapeUnseen(escapeIn(sql)).finally(() => Promise.reject(new PlannedError(true)))
      return { ...usual, prepare }
    }
    case 'escaping-commit':
      return { ...usual, commit: firstThen((sql) => escapeUnseen(sql.query('call commits()')), book) }
    case 'escaping-work':
    case 'escaping-work-elsewhere':
    case 'escaping-work-crowded':
      return { ...usual, work: escapeIn }
    case 'lazy-work':
      scope.attempt.mayAbort = true
      return { ...usual, work: () => rxjs().defer(record) }
    case 'lazy-commit':
      return { ...usual, commit: lazyAtFirst(book) }
    case 'lazy-abort': {
      const abort = lazyAtFirst((sql) => sql.query(`delete from bookings where id = ${id}`))
      return { ...usual, work: (sql) => insert(sql, id), commit() {}, abort }
    }
    case 'resetting-work':
      return { ...usual, work: (sql) => sql.query('reset all').then(record) }
    case 'setting-work':
      return { ...usual, work: (sql) => sql.query(SET_ONCE).then(record) }
    case 'hot-commit': {
      const emit: Handler = (sql) => insert(sql, id).then(() => rxjs().connectable(rxjs().of(id)))
      const repeat: Handler = (sql) => insert(sql, id).then(() => insert(sql, newWrite('failed')))
      return { ...usual, commit: firstThen(emit, repeat) }
    }
  }
}

async function insert(sql: Sql, id: number): Promise<void> {
  await sql.query(`insert into bookings values (${id}, 'handler')`)
}

/** A serialization failure in PostgreSQL, and a deadlock in MySQL. */
async function failTransiently(sql: Sql): Promise<void> {
  const isMysql = 'execute' in sql
  await sql.query(
    isMysql ? "signal sqlstate '40001' set mysql_errno = 1213" : 'do $$ begin raise serialization_failure; end $$',
  )
}

/** As if the handler were fixed before its repetition. */
function lazyAtFirst(handler: Handler): Handler {
  return firstThen((sql) => rxjs().defer(async () => handler(sql)), handler)
}

function firstThen(first: Handler, later: Handler): Handler {
  let count = 0
  return (sql) => (count++ === 0 ? first : later)(sql)
}
