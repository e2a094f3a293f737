import { readFileSync } from 'node:fs'
import { assert, type Txid } from '../../../base/index.ts'
import {
  type AmbientTransaction,
  ambientTransaction,
  attachCallSite,
  callSite,
  checkSentQuery,
  classify,
  escapeIn,
  type Method,
  neededSite,
  POSTGRES_SYNTAX,
  refuse,
  surroundingTxid,
  usualSite,
} from '../../sql/index.ts'
import type { BranchSql, Route } from './branch-sql.ts'
import { hasStarted, markOutside } from './internals.ts'
import { inCallerContext } from './parser-context.ts'
import { setSource, textOf } from './query-text.ts'
import type { JsFunction, JsQueryShape, JsSqlShape, Modifier, QuerySource, Source } from './shapes.ts'

/**
 * Where a query goes. It is asked when the query is made, and, if it returns undefined, again when the query is awaited. So a query
 * belongs to the context in which it was made, unless that was before the transaction.
 */
export type QueryRouter = () => Route | 'outside' | undefined

type State =
  | { readonly kind: 'unrouted' }
  /** It was made in `outside()`, and stays out of the transaction around that. One that begins later, such as a saga's step, can have it. */
  | { readonly kind: 'madeOutside'; readonly around: Txid | undefined }
  /** The driver sends it as usual. */
  | { readonly kind: 'outside' }
  | { readonly kind: 'routed'; readonly route: Route }
  | { readonly kind: 'started'; readonly route: Route; readonly result: Promise<unknown> }
  | { readonly kind: 'batched'; readonly result: PromiseWithResolvers<unknown> }

/** The code of the driver's error for a part of a batch that has run before. */
const BATCH_EXECUTED = 'BATCH_EXECUTED'

const RECORD = Symbol('record')

/** Fragments for other queries begin differently, and may remain unused. */
const WRITES = /^(?:insert into|update|delete from|merge into|truncate|call) (?![=(])/i

/** The methods that tie a query to one execution. */
const ONE_TIME = /^(?:readable|writable|forEach|signal)$/

/** Where each tagged template was first used. Its strings are the same object each time. */
const origins = new WeakMap<object, Error>()

/**
 * The calls with which the application has made a query. In a transaction, the driver's query is never sent: when its turn comes, the
 * same calls are made on the branch's session.
 */
export class RecordedQuery {
  readonly query: object
  readonly pool: JsSqlShape
  readonly router: QueryRouter
  readonly modifiers: Modifier[] = []
  /** What awaiting the query does in a branch. */
  perform: (route: Route) => Promise<unknown> = (route) => this.send(route)
  #source: QuerySource
  #state: State = { kind: 'unrouted' }
  #text: string | undefined
  #sent: JsQueryShape | undefined
  #isCancelled = false
  readonly #site: Error | undefined
  readonly #madeIn: AmbientTransaction | undefined
  /** Tells the transaction that the query was not forgotten. */
  readonly #used: (() => void) | undefined

  constructor(query: object, source: QuerySource, pool: JsSqlShape, router: QueryRouter) {
    // If a wrapped function is wrapped again, the outer one has the query.
    RecordedQuery.#markUsed(query)
    this.query = Object.assign(setSource(query, source), { [RECORD]: this })
    this.pool = pool
    this.router = router
    this.#source = source
    if (source.kind === 'template') origins.getOrInsertComputed(source.strings, callSite)
    for (const part of this.#parts()) part.#joinBatch()
    const route = router()
    if (route === 'outside') this.#state = { kind: 'madeOutside', around: surroundingTxid() }
    if (typeof route !== 'object') return
    this.#state = { kind: 'routed', route }
    this.#site = usualSite()
    // The enlisted function does not know its transaction.
    this.#madeIn = route.tx ?? ambientTransaction()
    if (mustBeSent(source)) this.#used = this.#madeIn?.unsent(route.resource, () => false)
    if (hasStarted(query))
      throw refuse(
        `a wrapper of the original function of "${route.resource}" has awaited a query, so it is not part of the transaction; wrap the function that postgres() returned instead`,
      )
  }

  static of(query: object): RecordedQuery | undefined {
    return (query as { [RECORD]?: RecordedQuery })[RECORD]
  }

  /** The SQL of a query that is being sent. Its fragments no longer count as forgotten. */
  static textOf(source: Source): string {
    return textOf(source, { visit: RecordedQuery.#markUsed })
  }

  static #markUsed(query: object): void {
    const record = RecordedQuery.of(query)
    if (record !== undefined) record.#used?.()
  }

  get kind(): State['kind'] {
    return this.#state.kind
  }

  /** Decides where the query goes. @returns undefined if it goes into no branch by itself */
  route(): Route | undefined {
    const state = this.#state
    if (state.kind === 'madeOutside' && state.around === ambientTransaction()?.txid) this.#state = { kind: 'outside' }
    else if (state.kind === 'unrouted' || state.kind === 'madeOutside') {
      const route = this.router()
      this.#state = typeof route === 'object' ? { kind: 'routed', route } : { kind: 'outside' }
    }
    if (this.#state.kind === 'outside' && state.kind === 'madeOutside') markOutside(this.query)
    return 'route' in this.#state ? this.#state.route : undefined
  }

  /** Sends the query once, or again after its transaction has failed. @returns undefined if the driver must send it */
  start(): Promise<unknown> | undefined {
    const sentIn = this.#state.kind === 'started' ? this.#state.route.tx : undefined
    const verdict = checkSentQuery(this.#madeIn, sentIn, () => this.#canResend)
    if (verdict === 'resend') this.#state = { kind: 'unrouted' }
    else if (verdict !== undefined) return Promise.reject(verdict)
    const route = this.route()
    if (this.#state.kind === 'batched') return this.#state.result.promise
    if (route === undefined) return undefined
    if (this.#state.kind !== 'started') this.#state = { kind: 'started', route, result: this.#run(route) }
    return this.#state.result
  }

  cancel(): unknown {
    this.#isCancelled = true
    return this.#sent?.cancel() ?? Promise.resolve()
  }

  /** The SQL. A file is read synchronously, so that it keeps its place among the statements. */
  text(): string {
    this.#used?.()
    if (this.#source.kind === 'file') {
      const { path, values, options } = this.#source
      const text = readFileSync(path, 'utf8').replace(/^\ufeff/, '')
      this.#source = { kind: 'text', text, values, options: { prepare: true, ...options } }
    }
    this.#text ??= RecordedQuery.textOf(this.#source)
    return this.#text
  }

  /** Takes one turn in the branch. @param make returns the statement for this turn */
  async send(route: Route, make = ({ sql }: BranchSql): JsQueryShape => this.remake(sql)): Promise<unknown> {
    let text: string
    try {
      text = this.text()
    } catch (error) {
      return fail(route, error)
    }
    const send = (branch: BranchSql): unknown => {
      if (this.#isCancelled || this.modifiers.some(isAborted)) return undefined
      this.#sent = make(branch)
      return branch.send(this.#modified(this.#sent), text)
    }
    try {
      const result = await route.run({ text, withValues: () => textOf(this.#source, { withValues: true }), send })
      if (result !== undefined) return result
      // Nothing was sent, so the branch is unharmed.
      throw Object.assign(new Error('57014: canceling statement due to user request'), { code: '57014' })
    } catch (error) {
      throw this.#withCallSite(error)
    } finally {
      this.#sent = undefined
    }
  }

  /** Makes the same query with another function. @param prefix SQL to put before it */
  remake(sql: JsFunction, prefix = ''): JsQueryShape {
    const source = this.#source
    assert(source.kind !== 'file', 'a file is read before its turn')
    if (source.kind === 'text') return sql.unsafe(prefix + source.text, source.values, source.options)
    if (source.kind === 'batch') return sql.batch(this.#parts().map((part) => part.#modified(part.remake(sql))))
    if (source.kind === 'template' && prefix === '') return sql(source.strings, ...source.values)
    return sql`${sql.unsafe(prefix)}${this.query}`
  }

  async #run(route: Route): Promise<unknown> {
    this.#used?.()
    // As in the driver, calls that follow `execute()` in the same tick still apply.
    await undefined
    const result = this.perform(route)
    for (const [index, part] of this.#parts().entries()) {
      assert(part.#state.kind === 'batched', 'the parts of a batch are sent only with it')
      const { resolve, reject } = part.#state.result
      result.then((results) => resolve((results as readonly unknown[])[index]), reject)
    }
    return await result
  }

  get #canResend(): boolean {
    return this.#source.kind !== 'batch' && !this.modifiers.some(([method]) => ONE_TIME.test(method))
  }

  #modified(query: JsQueryShape): JsQueryShape {
    return this.modifiers.reduce(
      (made, [method, args]) =>
        (Reflect.get(made, method) as Method).apply(made, method === 'parsers' ? args.map(inCallerContext) : [...args]),
      query,
    )
  }

  #parts(): readonly RecordedQuery[] {
    return this.#source.kind === 'batch' ? this.#source.values.map((part) => RecordedQuery.of(part)!) : []
  }

  #joinBatch(): void {
    if (this.#state.kind === 'started')
      throw Object.assign(new Error('An item of the batch has already run'), { code: BATCH_EXECUTED })
    const result = Promise.withResolvers<unknown>()
    result.promise.catch(() => {})
    // Outside of a transaction, the driver answers.
    Promise.prototype.then.call(this.query, result.resolve, result.reject)
    this.#state = { kind: 'batched', result }
  }

  /** The code that made the query is no longer on the stack when the driver rejects it. */
  #withCallSite(error: unknown): unknown {
    const site =
      neededSite(this.#site) ?? (this.#source.kind === 'template' ? origins.get(this.#source.strings) : undefined)
    if (site === undefined || !(error instanceof Error)) return error
    Reflect.defineProperty(error, 'stack', { value: error.stack, writable: true })
    attachCallSite(error, site)
    return error
  }
}

/** Throws `error`, with the consequences of a failed statement. */
export async function fail(route: Route, error: unknown): Promise<never> {
  // The branch that has escaped knows it already, and this one may be another.
  if (escapeIn(error) !== undefined) throw error
  const stack = (error as Error | undefined)?.stack
  await route.run({ text: '', send: () => Promise.reject(error) }).catch(() => {})
  // The queue has replaced it.
  if (error instanceof Error) Reflect.set(error, 'stack', stack)
  throw error
}

/** Whether it is a mistake if the query is never awaited. A file can't be a fragment. */
function mustBeSent(source: QuerySource): boolean {
  if (source.kind !== 'template' && source.kind !== 'text') return source.kind === 'file'
  const firstIn = (text: string) => classify(text, POSTGRES_SYNTAX).statements[0]
  let first = firstIn(source.kind === 'template' ? source.strings.join('$1') : source.text)
  // A fragment that comes first may hide the verb. One that writes is noted itself.
  if (first?.verb === '' && first.targets.length > 0) first = firstIn(textOf(source, { skipsUnknown: true }))
  return first !== undefined && (WRITES.test(first.code) || (first.verb === 'with' && first.targets.length > 0))
}

function isAborted([method, [signal]]: Modifier): boolean {
  return method === 'signal' && (signal as AbortSignal | undefined)?.aborted === true
}
