import type { Transaction } from '../../src/exports/concordat.ts'
import type { Application } from './application.ts'
import { performCallback } from './callbacks/perform.ts'
import { failWork } from './failed-work.ts'
import { put } from './key-value.ts'
import { hasOriginalPool, type OrmName } from './matrix.ts'
import { makeMistake, type Premade } from './mistakes.ts'
import { race, shareRunner, update } from './orm-work.ts'
import { overlap } from './overlap.ts'
import type { Body, Nested, Operation, Route, Side } from './program.ts'
import { performScenario } from './scenarios/perform.ts'
import { useSession } from './session-work.ts'
import { bracket, type Client, CURSOR_SQL, type Row, type Work } from './stacks/client.ts'
import {
  type Attempt,
  describeError,
  isDuplicate,
  isRefusal,
  PlannedError,
  permitAbort,
  type Reply,
  replied,
  type Trace,
} from './trace.ts'

/** An open transaction of the ORM or the driver. */
export interface Handle {
  readonly client: Client
  readonly scopes: readonly Reply[]
}

/** What surrounds an operation. */
export interface Context {
  readonly tx?: Transaction | undefined
  readonly attempt?: Attempt | undefined
  readonly nested?: { readonly [side in Side]?: Handle }
  /** The methods of NestJS around it, whose failure undoes its writes in all databases. */
  readonly methods?: readonly Reply[]
  /** The transaction that is open around `transaction()`. */
  readonly earlier?: Handle | undefined
  readonly premade?: Premade
}

type Of<Kind> = Extract<Operation, { kind: Kind }>

/** Every database has this row from the start. */
const EXISTING: Row = { id: -1, who: 'existing' }
const WRITES_MAX = 10_000
/** Their writes also send reads. */
const READING_ORMS: readonly OrmName[] = ['typeorm', 'mikro-orm', 'prisma']

/** Runs the operations of one program, and records what they are told. */
export class Interpreter {
  readonly trace: Trace = {
    writes: [],
    attempts: [],
    errors: [],
    unmet: [],
    end: { kind: 'pending' },
    isFinished: false,
  }
  /** Identifies the program in its rows, and so for the proxy. */
  readonly tag: string
  readonly app: Application
  readonly #firstId: number
  readonly #background: Promise<unknown>[] = []
  /** The running nested transactions that will roll back, and the running calls that may enter them as guests. */
  readonly #running = { a: { rollback: 0, guest: 0 }, b: { rollback: 0, guest: 0 } }

  constructor(app: Application, index: number) {
    this.app = app
    this.tag = `program${index}x`
    this.#firstId = (index + 1) * WRITES_MAX
  }

  async run(body: Body, context: Context): Promise<void> {
    for (const operation of body) {
      try {
        await this.#perform(operation, context)
      } catch (error) {
        this.trace.errors.push(error)
        const isStatement = !('body' in operation) && 'side' in operation
        const isFinal = isStatement && (isRefusal(error) || (isDuplicate(error) && !context.nested?.[operation.side]))
        if (isFinal && context.attempt) context.attempt.mustAbort ??= describeError(error)
        throw error
      }
    }
  }

  /** Waits for the calls that the program did not await. */
  async drain(): Promise<void> {
    for (const work of this.#background) await work
  }

  /** Records a write, and returns its row. */
  newRow(side: Side, reply: Reply, { attempt, nested, methods = [] }: Context, isTriggered = false): Row {
    const id = this.#firstId + this.trace.writes.length
    const scopes = [...methods, ...(nested?.[side]?.scopes ?? [])]
    this.trace.writes.push({ id, side, reply, attempt, scopes, isTriggered })
    return { id, who: this.tag }
  }

  /** The user may not read the routines of MySQL and MariaDB, so after a lost connection Concordat suspects them of an escape. */
  noteRoutine(side: Side, sql: string, { attempt }: Context): void {
    const { hasProxy, stacks } = this.app.setup
    if (hasProxy && stacks[side].server !== 'postgres' && /\b(?:call|execute)\b/i.test(sql))
      attempt?.lateEscapes.set(side, 'trigger')
  }

  /** For what no row can show. */
  expect(isMet: boolean, check: Trace['unmet'][number]['check'], what: string): void {
    if (!isMet) this.trace.unmet.push({ check, what })
  }

  #perform(operation: Operation, context: Context): unknown {
    switch (operation.kind) {
      case 'write':
        // An ORM may read before or after it writes.
        if (operation.via === 'orm')
          return this.#reading(operation.side, context, () => this.#write(operation, context))
        return this.#write(operation, context)
      case 'sql':
        return this.#sql(operation, context)
      case 'duplicate':
        permitAbort(context)
        return this.through(operation, context, (client) => client.insert(EXISTING, 'query'))
      case 'cursor':
        return this.#reading(operation.side, context, () => this.#cursor(operation, context))
      case 'send':
        return this.#send(operation, context)
      case 'nested':
        return this.#nested(operation, context)
      case 'parallel':
        return this.#parallel(operation.body, context)
      case 'overlap':
        return overlap(this, operation, context)
      case 'update':
        return this.#reading(operation.side, context, () => update(this, operation, context))
      case 'runner':
        return this.#overlapping(operation.side, 'rollback', context, () => shareRunner(this, operation, context))
      case 'race':
        return this.#overlapping(operation.side, 'rollback', context, () => race(this, operation, context))
      case 'fan-out':
        return this.#parallel(Array<Body>(operation.copies).fill(operation.body).flat(), context)
      case 'put':
        return put(this, operation, context)
      case 'caught':
        return this.run(operation.body, context).catch(() => {})
      case 'outside':
        return this.app.outside(() => this.run(operation.body, { earlier: context.earlier }))
      case 'forgotten':
        permitAbort(context)
        return void this.track(this.run(operation.body, context))
      case 'later':
        return new Promise((resolve) => setImmediate(() => resolve(this.run(operation.body, context))))
      case 'abort':
        permitAbort(context)
        context.attempt!.mustAbort = 'tx.abort()'
        return context.tx!.abort('the program changed its mind')
      case 'throw':
        throw new PlannedError()
      case 'retry':
        if (context.attempt === this.trace.attempts[0]) throw new PlannedError(true)
        return undefined
      case 'once':
      case 'method':
      case 'entity':
      case 'detached':
      case 'doomed':
      case 'missing':
      case 'unmarked':
      case 'unnoticed':
      case 'shadowed':
      case 'savepoint':
      case 'late-handle':
      case 'remembered':
        return failWork(this, operation, context)
      case 'call':
      case 'late-call':
      case 'resave':
      case 'hook':
      case 'lazy':
      case 'step':
        return performCallback(this, operation, context)
      case 'shared-session':
      case 'expanded':
      case 'left-stream':
      case 'pool-end':
        return useSession(this, operation, context)
      case 'scenario':
        return performScenario(this, operation, context)
      default:
        return makeMistake(this, operation, context)
    }
  }

  #write(operation: Of<'write'>, context: Context): Promise<unknown> {
    const { side, via, style } = operation
    const { earlier, attempt, nested } = context
    if (via === 'earlier' && earlier !== undefined) {
      permitAbort(context)
      // Unless it is sent through `outside()`, P10 applies to it, however the earlier transaction ends.
      const owner: Context = attempt === undefined ? { nested: { [side]: earlier } } : { attempt }
      return replied((reply) => earlier.client.insert(this.newRow(side, reply, owner), style))
    }
    const { stacks } = this.app.setup
    // A closure holds the raw object. For a pool that is the original pool, which some ORMs do not have.
    const isPoolClosure = via === 'pool' && style === 'closure' && hasOriginalPool(stacks[side].orm)
    const isOriginal = nested?.[side] === undefined && (via === 'original' || isPoolClosure)
    if (isOriginal || ['closure', 'super', 'arrow', '_private'].includes(style)) permitAbort(context)
    const write = (): Promise<unknown> =>
      this.through(operation, context, (client) =>
        replied((reply) => client.insert(this.newRow(side, reply, context), style, () => permitAbort(context))),
      )
    return via === 'orm' && READING_ORMS.includes(stacks[side].orm) ? this.#reading(side, context, write) : write()
  }

  #sql(operation: Of<'sql'>, context: Context): Promise<unknown> {
    const { side, effect, sql } = operation
    if (effect !== 'harmless') permitAbort(context)
    return this.through(operation, context, async (client) => {
      if (effect === 'misread') await client.sql('set local standard_conforming_strings = off')
      await replied((reply) => {
        const expected: Reply = effect === 'procedure' ? { state: 'failed' } : reply
        const isTriggered = effect === 'trigger' || effect === 'eager'
        const values = (): string => `${this.newRow(side, expected, context, isTriggered).id}, 'TAG'`
        const text = sql.replaceAll('ROW', values).replaceAll('TAG', this.tag)
        const opaque = effect === 'opaque' || operation.isStreamed ? client.opaque : undefined
        // With postgres.js the SQL is in a file, which Concordat can read in advance.
        const isLate = isTriggered || (opaque ? this.app.setup.stacks[side].driver === 'pg' : effect === 'misread')
        if (isLate) context.attempt?.lateEscapes.set(side, isTriggered ? 'trigger' : 'opaque')
        else this.noteRoutine(side, sql, context)
        return (opaque ?? client.sql)(text)
      })
      // No program can make the local COMMIT fail after the foreign one. A savepoint may still undo the write.
      const isFinal = effect === 'foreign' && context.nested?.[side] === undefined
      if (isFinal) context.attempt!.mustAbort ??= 'a write to a foreign table'
    })
  }

  #cursor(operation: Of<'cursor'>, context: Context): Promise<unknown> {
    let first: Promise<void> | undefined
    const each = (): Promise<void> => (first ??= this.track(this.run(operation.body, context)))
    const read = (client: Client): PromiseLike<unknown> =>
      client.cursor?.(each, operation.hasCallback) ?? client.sql(CURSOR_SQL).then(each)
    // If the cursor fails, its body must not go on with the handle of a transaction that has ended.
    return this.through(operation, context, read).finally(() => (first ??= Promise.resolve()))
  }

  #send({ side, isLoose }: Of<'send'>, context: Context): Promise<unknown> {
    const transaction = isLoose ? undefined : context.nested?.[side]?.client.handle
    const send = (reply: Reply): Promise<unknown> => {
      const { id, who } = this.newRow(side, reply, context)
      return this.app.outboxes[side]!.send({ topic: String(id), value: who }, transaction && { transaction })
    }
    return transaction ? replied(send) : this.#overlapping(side, 'guest', context, () => replied(send))
  }

  async #nested({ side, via, end, body, beside }: Nested, context: Context): Promise<void> {
    const outer = context.nested?.[side]
    const parent = outer?.client ?? this.app.databases[side][via]
    // Parallel work on one handle can't wait for a savepoint.
    if (outer !== undefined && beside.length > 0) permitAbort(context)
    const name = `savepoint level${outer?.scopes.length}`
    const begin =
      parent.transaction ?? ((work: Work) => bracket(parent, work, name, `release ${name}`, `rollback to ${name}`))
    let onOpen = (): void => {}
    const other = this.track(new Promise<void>((resolve) => (onOpen = resolve)).then(() => this.run(beside, context)))
    let isEnding = false
    const work = async (client: Client, scope: Reply): Promise<void> => {
      onOpen()
      const handle: Handle = { client, scopes: [...(outer?.scopes ?? []), scope] }
      await this.run(body, { ...context, nested: { ...context.nested, [side]: handle } })
      isEnding = true
      if (end === 'throw') throw new PlannedError()
      if (end === 'duplicate') await client.insert(EXISTING, 'query')
    }
    const transact = (): Promise<void> => replied((scope) => begin((client) => this.track(work(client, scope))))
    try {
      await (end === 'commit' ? transact() : this.#overlapping(side, 'rollback', context, transact))
    } catch (error) {
      if (!isEnding || !(error instanceof PlannedError || isDuplicate(error))) throw error
    } finally {
      onOpen()
    }
    await other
  }

  async #parallel(body: Body, context: Context): Promise<void> {
    const parts = body.map((operation) => this.track(this.run([operation], context)))
    // A statement on the handle of a finished transaction is a bug without Concordat, too.
    if (context.nested !== undefined) await Promise.allSettled(parts)
    await Promise.all(parts)
  }

  /** Calls `use` with the sender that a route names. */
  async through(
    { side, via }: Route,
    context: Context,
    use: (client: Client) => PromiseLike<unknown>,
  ): Promise<unknown> {
    const database = this.app.databases[side]
    const handle = context.nested?.[side]
    if (handle !== undefined) return use(handle.client)
    if (via === 'enlisted') return use(database.ofConnection(await context.tx!.enlist(database.resource)))
    if (via !== 'borrowed') return use(database[via === 'earlier' ? 'orm' : via])
    const connection = await database.borrow()
    try {
      return await use(connection)
    } finally {
      connection.release()
    }
  }

  #reading(side: Side, context: Context, work: () => Promise<unknown>): Promise<unknown> {
    return context.nested?.[side] === undefined ? this.#overlapping(side, 'guest', context, work) : work()
  }

  /** Without a handle, a read or a `send()` runs inside an open nested transaction. If that then rolls back, the whole transaction aborts. */
  async #overlapping(
    side: Side,
    kind: 'rollback' | 'guest',
    { attempt }: Context,
    work: () => Promise<unknown>,
  ): Promise<unknown> {
    if (attempt === undefined) return work()
    const running = this.#running[side]
    running[kind] += 1
    if (running.rollback > 0 && running.guest > 0) attempt.mayUndoGuest = true
    return work().finally(() => (running[kind] -= 1))
  }

  /** Lets `drain` wait for `work`. */
  track(work: Promise<void>): Promise<void> {
    this.#background.push(work.catch(() => {}))
    return work
  }
}
