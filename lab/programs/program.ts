import { CALLBACK_HAZARDS, type CallbackOperation, REQUEST_HAZARDS } from './callbacks/operations.ts'
import type { Cell, Stack } from './matrix.ts'
import { SCENARIO_HAZARDS, type Scenario } from './scenarios/operations.ts'

/** The name of one of a program's two databases. */
export type Side = 'a' | 'b'
export const SIDES: readonly Side[] = ['a', 'b']

/** What a program may do besides ordinary work. Concordat must refuse it, or keep P10 in spite of it. */
export const HAZARDS = [
  'failure',
  'forgotten',
  'beside',
  'hidden',
  'opaque',
  'helper',
  'wrapped',
  'original',
  'cursor-callback',
  'non-transactional',
  'trigger',
  'cut-trigger',
  'abandoned',
  'around',
  'crowded',
  'loose-send',
  'late-send',
  'unended',
  'inner',
  'straggler',
  'premade',
  'unsent',
  'sibling',
  'close-callback',
  'misread',
  'overlap',
  'once',
  'method',
  'entity',
  'doomed',
  'missing',
  'unmarked',
  'shadowed',
  'savepoint',
  'late-handle',
  'unflushed',
  'infile',
  'parser',
  'detached',
  'procedure',
  'remembered',
  'release',
  'unread',
  'foreign',
  'eager',
  'at-once',
  'dblink',
  'namesake',
  'lookup',
  'saga',
  'update',
  'runner',
  'race',
  'fan-out',
  'slow',
  'deep',
  'inquiry',
  'shared-session',
  'expanded',
  'left-stream',
  'pool-end',
  ...CALLBACK_HAZARDS,
  ...SCENARIO_HAZARDS,
  'key-value',
  'self-wait',
  'network',
  'idle',
] as const
export type Hazard = (typeof HAZARDS)[number]

/** These exclude all others. They determine a program's frame, except for `eager`, which only the commit reveals. */
export const SOLE_HAZARDS: readonly Hazard[] = [
  'abandoned',
  'around',
  'crowded',
  'loose-send',
  'eager',
  ...REQUEST_HAZARDS,
  ...SCENARIO_HAZARDS,
]

/** The ways to call a driver. A client that lacks one uses `query`. */
export const CALL_STYLES = ['query', 'text', 'callback', 'prepared', 'events'] as const
export const HELPER_STYLES = [
  'method',
  'inherited',
  'super',
  'async',
  'getter',
  'closure',
  'assigned',
  'arrow',
  '_private',
] as const
export const WRAPPED_STYLES = ['wrapped', 'wrapped-execute', 'redefined'] as const
/**
 * Where a loop of writes runs while other work rolls back: inside of the failed transaction or savepoint (`late`), beside the savepoint on
 * its outer handle, in a parallel savepoint (`twins`), or beside one that `plain` calls have set. A `stale` loop uses the failed
 * transaction's handle during the next one.
 */
export const OVERLAP_FORMS = ['late', 'stale', 'late-savepoint', 'beside', 'twins', 'plain'] as const
/** The ways to write a query that is sent only when it is awaited. */
export const UNSENT_FORMS = ['template', 'file', 'with', 'fragment'] as const
export type UnsentForm = (typeof UNSENT_FORMS)[number]
/** How an ORM comes to remember a row: it reads its insert with or without the result cache, upserts the row, or only queues it. */
export const MEMORIES = ['cached', 'loaded', 'upserted', 'queued'] as const
export type Memory = (typeof MEMORIES)[number]
export type Style = (typeof CALL_STYLES | typeof HELPER_STYLES | typeof WRAPPED_STYLES)[number]

/**
 * The sender of a statement: the ORM (or the wrapped pool without one), the wrapped pool, the enlisted client, a
 * borrowed connection, the original pool, or the transaction that is open around `transaction()`. Inside a nested
 * transaction of the same database, the sender is always that transaction's handle.
 */
export type Via = 'orm' | 'pool' | 'enlisted' | 'borrowed' | 'original' | 'earlier'

export interface Route {
  readonly side: Side
  readonly via: Via
}

/**
 * What a string of SQL does besides its inserts. `opaque` is like `hidden`, but Concordat gets no text to scan. `misread` follows a setting
 * that changes how the server reads quotes. `procedure` rolls its insert back, and hides any error. `foreign` writes to a foreign
 * table, `eager` to one that commits at once, `at-once` to such a table by its name, and `dblink` in another session.
 */
export type Effect =
  | 'harmless'
  | 'hidden'
  | 'opaque'
  | 'misread'
  | 'non-transactional'
  | 'trigger'
  | 'procedure'
  | 'foreign'
  | 'eager'
  | 'at-once'
  | 'dblink'

/** Operations run in order, except in `parallel`. A program stays valid if any of them is removed. */
export type Operation =
  | (Route & { readonly kind: 'write'; readonly style: Style })
  /** Each `ROW` in `sql` stands for the values of a new row. */
  | (Route & { readonly kind: 'sql'; readonly effect: Effect; readonly sql: string; readonly isStreamed?: boolean })
  /** Violates a primary key. */
  | (Route & { readonly kind: 'duplicate' })
  /** Runs `body` while a cursor is open. */
  | (Route & { readonly kind: 'cursor'; readonly hasCallback: boolean; readonly body: Body })
  /** Calls a function that writes, from the callback of a cursor in the same database. */
  | { readonly kind: 'cursor-callback'; readonly side: Side }
  /** Writes after BEGIN on a borrowed connection, and releases it without COMMIT. */
  | { readonly kind: 'unended'; readonly side: Side }
  /** Writes on the enlisted client, in another transaction. That runs in `outside()`, or in another request if it `isConcurrent`. */
  | { readonly kind: 'inner'; readonly side: Side; readonly isConcurrent: boolean }
  /** Fails the attempt, and writes afterwards. If it `isJoined`, it joins the current transaction or else begins one. */
  | (Route & { readonly kind: 'straggler'; readonly style: Style; readonly isJoined: boolean })
  /** Awaits a lazy write that was made before `transaction()`. */
  | { readonly kind: 'premade'; readonly side: Side }
  /** Makes a lazy write, and never awaits it. */
  | (Route & { readonly kind: 'unsent'; readonly form: UnsentForm })
  /** Writes from the callback with which a cursor closes. */
  | { readonly kind: 'close-callback'; readonly side: Side }
  /** Makes a plain call inside a nested transaction, for whose end that call waits, and catches the error. */
  | { readonly kind: 'self-wait'; readonly side: Side }
  /** Calls `once()` in a transaction of the ORM, with work that writes and fails. `rest` is what else that work or `parallel` code writes. */
  | {
      readonly kind: 'once'
      readonly side: Side
      readonly rest: 'nothing' | 'elsewhere' | 'late' | 'late-elsewhere' | 'parallel'
    }
  /** Calls a nested method that writes to both databases and fails. `rest` is what it does after its rollback. */
  | { readonly kind: 'method'; readonly side: Side; readonly rest: 'nothing' | 'late' | 'late-joined' | 'late-entity' }
  /** Fails the attempt, which changes an ORM's object before or after that. */
  | { readonly kind: 'entity'; readonly side: Side; readonly isLate: boolean; readonly form: EntityForm }
  /** Fails the attempt, and then changes and saves an entity of MikroORM that it has loaded. */
  | { readonly kind: 'detached'; readonly side: Side; readonly change: DetachedChange }
  /**
   * Makes the commit fail, and writes during it: in another transaction, on the original pool, in a saga, or on a `released` client that
   * another transaction has by now.
   */
  | { readonly kind: 'doomed'; readonly side: Side; readonly late: 'transaction' | 'original' | 'saga' | 'released' }
  /** In a transaction of Prisma, writes beside the deletion of a missing record, and catches the error of that. */
  | { readonly kind: 'missing'; readonly side: Side }
  /** Fails the attempt, which changes a value of an ORM's object in place before or after that. A later transaction writes its content. */
  | { readonly kind: 'unmarked'; readonly side: Side; readonly value: 'json' | 'date'; readonly isLate: boolean }
  /** Changes a loaded entity of MikroORM in the first attempt, without a call of its `EntityManager`. A retry flushes that. */
  | { readonly kind: 'unnoticed'; readonly side: Side }
  | {
      readonly kind: 'overlap'
      readonly side: Side
      readonly via: 'orm' | 'pool'
      readonly form: (typeof OVERLAP_FORMS)[number]
      /** The number of writes after which the work fails. */
      readonly failsAfter: number
      readonly loopWrites: number
    }
  /** Registers a commit hook that writes, and rolls it back to a savepoint whose name a nested method has reused. */
  | { readonly kind: 'shadowed'; readonly side: Side }
  /** Rolls back to a savepoint, in SQL or of the ORM. If it `isShared`, parallel code has written after that savepoint. */
  | (Route & { readonly kind: 'savepoint'; readonly isShared: boolean })
  /** Writes on the handle of a transaction or a savepoint that has rolled back, in TypeORM while a subscriber runs. */
  | { readonly kind: 'late-handle'; readonly side: Side; readonly isSavepoint: boolean }
  /** Queues a write in MikroORM, in the transaction around `transaction()` if there is one, and does not flush. */
  | { readonly kind: 'unflushed'; readonly side: Side }
  /**
   * Writes a row in an attempt or a nested method that fails. Later code writes another, unless the ORM still finds the first. The caller
   * of a `shared-method` has used the same `EntityManager` before.
   */
  | {
      readonly kind: 'remembered'
      readonly side: Side
      readonly memory: Memory
      readonly failing: 'attempt' | 'method' | 'shared-method'
    }
  /** Returns the branch's connection to the original pool, through the raw connection or through `releaseConnection` of mysql2. */
  | { readonly kind: 'release'; readonly side: Side; readonly isRaw: boolean }
  /** Stops reading a stream of mysql2 after its first row, and fails the attempt. */
  | (Route & { readonly kind: 'unread'; readonly isClosed: boolean })
  /** Writes to a MyISAM table after `USE ??` has led to an InnoDB table of its name, or with ROW_COUNT() beside a temporary table. */
  | (Route & { readonly kind: 'namesake'; readonly isTemporary: boolean })
  /** Fails the attempt while a write with a MyISAM trigger waits for a survey of the catalog. */
  | (Route & { readonly kind: 'lookup' })
  /** Writes on a borrowed connection, depending on a state that it has set before. In between, an `intruder` replaces that. */
  | {
      readonly kind: 'shared-session'
      readonly side: Side
      /** A key of `sessionStatesOf`. */
      readonly state: string
      readonly intruder: 'none' | 'pool' | 'borrowed' | 'enlisted' | 'send'
      /** The name of a statement that follows the intruder's, and replaces nothing. */
      readonly bystander: string | undefined
      /** Whether the write goes through the pool instead. */
      readonly isPlainCall: boolean
    }
  /** Writes to a MyISAM table, and mysql2 expands a value into a `part` of the statement. */
  | (Route & { readonly kind: 'expanded'; readonly part: 'table' | 'assignment' })
  /** Leaves the loop over a stream of mysql2 after its first row. Its query begins with `head`. */
  | (Route & { readonly kind: 'left-stream'; readonly head: string })
  /** Writes on a borrowed connection of mysql2, and returns it with `end()`, as Drizzle does. */
  | { readonly kind: 'pool-end'; readonly side: Side }
  /** Runs a saga whose step writes. */
  | { readonly kind: 'saga'; readonly side: Side }
  /** Inserts a blank row, and fills it in through the ORM. Unless it `isSaved`, only the loaded entity changes. If that `isKept`, a retry reuses it. */
  | { readonly kind: 'update'; readonly side: Side; readonly isSaved: boolean; readonly isKept?: boolean }
  /** Calls `save()` on a query runner of TypeORM. Parallel code runs `body` on that runner before the save ends or `fails`. */
  | { readonly kind: 'runner'; readonly side: Side; readonly fails: boolean; readonly body: Body }
  /** Parallel callers find or create the same row. */
  | { readonly kind: 'race'; readonly side: Side; readonly callers: number }
  /** Runs `copies` of `body` in parallel. */
  | { readonly kind: 'fan-out'; readonly copies: number; readonly body: Body }
  /** Writes to the key-value store. An `inner` transaction runs in `outside()`, and uses the branch of the outer one. */
  | { readonly kind: 'put'; readonly sender: 'store' | 'enlisted' | 'inner' }
  /** Writes to `b` from the stream that a LOAD DATA in `a` reads. */
  | { readonly kind: 'infile' }
  /** Writes to `b` from the type parser of a query in `a`. */
  | { readonly kind: 'parser' }
  /** Passes the handle of the surrounding nested transaction, unless it `isLoose`. */
  | { readonly kind: 'send'; readonly side: Side; readonly isLoose: boolean }
  | Nested
  | CallbackOperation
  | Scenario
  | { readonly kind: 'parallel' | 'caught' | 'outside' | 'forgotten'; readonly body: Body }
  /** Runs `body` from a callback of the event loop. */
  | { readonly kind: 'later'; readonly body: Body }
  /** `retry` throws a retryable error in the first attempt only. */
  | { readonly kind: 'throw' | 'abort' | 'retry' }

/** How a stored entity of MikroORM reaches a later flush. `unreadable` is beside an entity whose getter throws. */
export const STORED_FORMS = ['cascaded', 'persisted', 'reference', 'unreadable'] as const
export type EntityForm = 'unsaved' | (typeof STORED_FORMS)[number]

/**
 * `repeated` assigns the value that the attempt has flushed. `embedded` calls no setter of the entity. `inserted` has no row any more.
 * `refreshed` reloads an entity that removes its orphans.
 */
export const DETACHED_CHANGES = ['assigned', 'repeated', 'embedded', 'inserted', 'refreshed'] as const
export type DetachedChange = (typeof DETACHED_CHANGES)[number]

export type Body = readonly Operation[]

/** A transaction of the ORM or the driver. The program catches the error with which it rolls back. */
export interface Nested {
  readonly kind: 'nested'
  readonly side: Side
  readonly via: 'orm' | 'pool'
  readonly end: 'commit' | 'throw' | 'duplicate'
  readonly body: Body
  /** Unrelated work, which starts as soon as the transaction is open. */
  readonly beside: Body
}

/** The circumstances in which a program's body runs. */
export type Frame =
  | { readonly kind: 'transaction' }
  /** In `transaction()`, inside of `outside()`. */
  | { readonly kind: 'outside' }
  /** Without `transaction()`. */
  | { readonly kind: 'request' }
  /** In `transaction()`, inside a transaction of the ORM or the driver. */
  | { readonly kind: 'around'; readonly side: Side; readonly end: 'commit' | 'throw' }
  /** In `transaction()`, whose session the server ends after the body, while other requests wait for the pool. */
  | { readonly kind: 'crowded'; readonly side: Side }
  /** In `transaction()`, after a request has released sessions with uncommitted writes. */
  | {
      readonly kind: 'abandoned'
      readonly side: Side
      readonly by: string
      readonly sessions: 'one' | 'all'
      /** Only `a` stores sagas. */
      readonly nextUser: 'transaction' | 'list' | 'send' | 'saga'
    }

/**
 * What the proxy does to the connection that carries the program's first write to `side`, `after` messages later. `drop-idle`
 * instead drops the connections that wait for no reply while the round's first branch surveys the server. `panic-reply` replaces the
 * reply with the last words of a PostgreSQL server.
 */
export interface Fault {
  readonly kind: 'drop-request' | 'drop-reply' | 'panic-reply' | 'drop-idle' | 'delay-reply' | 'stall-reply'
  readonly side: Side
  readonly after: number
}

export interface Program {
  readonly hazards: readonly Hazard[]
  readonly frame: Frame
  readonly attempts: number
  readonly fault: Fault | undefined
  readonly body: Body
}

/** The configuration of an application. */
export interface Setup {
  readonly cell: Cell
  readonly stacks: Readonly<Record<Side, Stack>>
  readonly decideIn: Side
  readonly poolSize: number
  readonly hasProxy: boolean
  /** Whether the programs are the application's first transactions. */
  readonly isCold: boolean
  /** Whether a key-value store takes part besides the two databases. */
  readonly hasStore: boolean
  /** Whether `a` is the database `eager`, which has a foreign table that commits at once. */
  readonly hasEagerTable: boolean
  /** Whether another application needs a server of its own. */
  readonly hasNeighbor: boolean
}

/** Programs that share an application. The oracle reads the databases once, after the last of them. */
export interface Round {
  readonly seed: number
  readonly setup: Setup
  readonly programs: readonly Program[]
}

/** The operations of `body` at any depth. */
export function flatten(body: Body): Operation[] {
  return body.flatMap((each) => [
    each,
    ...('body' in each ? flatten(each.body) : []),
    ...('beside' in each ? flatten(each.beside) : []),
  ])
}

/** Replaces what needs SQL in one database: statements and messages with plain writes, and nested transactions with their bodies. */
export function withoutSql(body: Body, side: Side): Body {
  return body.flatMap((each): Body => {
    const isAffected = 'side' in each && each.side === side
    if (!('body' in each)) {
      const needsSql = isAffected && (each.kind === 'sql' || each.kind === 'send')
      return [needsSql ? { kind: 'write', side, via: 'orm', style: 'query' } : each]
    }
    const [inner, beside] = [withoutSql(each.body, side), withoutSql('beside' in each ? each.beside : [], side)]
    if (isAffected && each.kind !== 'cursor') return [...inner, ...beside]
    return [each.kind === 'nested' ? { ...each, body: inner, beside } : { ...each, body: inner }]
  })
}

/** One line for each operation. */
export function formatProgram({ frame, attempts, fault, body }: Program): string[] {
  const head = formatFields({ ...frame, attempts })
  return [fault === undefined ? head : `${head}, ${formatFields(fault)}`, ...formatBody(body)]
}

function formatBody(body: Body): string[] {
  const lines = body.flatMap((each) => [
    formatFields(each),
    ...('body' in each ? formatBody(each.body) : []),
    ...('beside' in each && each.beside.length > 0 ? ['beside it', ...formatBody(each.beside)] : []),
  ])
  return lines.map((line) => `  ${line}`)
}

function formatFields<Fields extends { readonly kind: string }>({ kind, ...fields }: Fields): string {
  const shown = Object.entries(fields).filter(([, value]) => value !== false && !Array.isArray(value))
  const format = (value: unknown): unknown => (/\s/.test(String(value)) ? JSON.stringify(value) : value)
  return [kind, ...shown.map(([key, value]) => `${key}=${format(value)}`)].join(' ')
}
