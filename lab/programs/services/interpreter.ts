import { AsyncResource } from 'node:async_hooks'
import { setImmediate } from 'node:timers/promises'
import type { Transaction } from '../../../src/exports/concordat.ts'
import { failBeforeResponse } from '../callbacks/late-response.ts'
import type { Side } from '../program.ts'
import type { Client } from '../stacks/client.ts'
import { type Attempt, PlannedError, type Reply, replied, type Trace } from '../trace.ts'
import { handlersOf } from './branch-handlers.ts'
import { CLIENTS, StatusError } from './client.ts'
import type { Deployment } from './deployment.ts'
import type { Answer, Handler } from './frameworks.ts'
import { leaveStream } from './left-stream.ts'
import { nameDatabasesIn, serviceNameOf } from './participants.ts'
import { onRelease } from './pool-listener.ts'
import {
  type Call,
  callsIn,
  type Enlist,
  enlistsIn,
  type ServiceProgram,
  type Step,
  type Steps,
  VARIANTS,
  votesEarly,
} from './program.ts'
import { Scope } from './scope.ts'

/** The other headers describe the body or the connection. */
const RELAYED_HEADER = /^concordat-/
/** An ORM may send a statement only after this many promises. */
const ORM_PROMISES = 20

const MAY_FAIL: readonly Call['variant'][] = [
  'conflict',
  'returned-conflict',
  'overridden',
  'late-listener',
  'forgotten',
  'lazy',
  'unreadable',
  'pool-listener',
  'fanned-out',
]

let lastId = 0

/** Runs one program, in the caller and in the services, and records what each part of it was told. */
export class ServiceInterpreter {
  readonly trace: Trace = {
    writes: [],
    attempts: [],
    errors: [],
    unmet: [],
    end: { kind: 'pending' },
    isFinished: false,
  }
  readonly scopes: Scope[] = []
  /** The hooks that have run. */
  readonly hooks: { readonly scope: Scope; readonly after: string }[] = []
  /** The txid of each attempt. */
  readonly txids = new Map<Attempt, string>()
  /** Parts of the warnings that the process must have emitted. */
  readonly processWarnings: RegExp[] = []
  /** How many writes and unawaited requests have not ended. They may outlive their call. */
  running = 0
  readonly #deployment: Deployment

  constructor(deployment: Deployment) {
    this.#deployment = deployment
  }

  async run({ body }: ServiceProgram): Promise<void> {
    const { trace } = this
    const callback = async (tx: Transaction): Promise<void> => {
      const attempt = { mayAbort: false, mustAbort: undefined, lateEscapes: new Map() }
      const scope = new Scope(attempt, trace.attempts.push(attempt) === 1)
      this.scopes.push(scope)
      this.txids.set(attempt, tx.txid)
      await this.#steps(body, scope, tx)
    }
    trace.end = await this.#deployment.concordat.transaction({ attempts: 2 }, callback).then(
      () => ({ kind: 'returned' }),
      (error: unknown) => ({ kind: 'threw', error: nameDatabasesIn(error) }),
    )
    trace.isFinished = true
  }

  async #steps(body: Steps, scope: Scope, tx: Transaction): Promise<void> {
    for (const step of body) await this.#step(step, scope, tx)
  }

  async #step(step: Step, scope: Scope, tx: Transaction): Promise<unknown> {
    const { b } = this.#deployment.databases
    switch (step.kind) {
      case 'call':
        return this.#call(step, scope, tx)
      case 'enlist':
        return this.#enlist(step, scope, tx)
      case 'parallel': {
        scope.hasParallelSteps = true
        const running = step.body.map((each) => this.#step(each, scope, tx))
        return Promise.all(running).finally(() => Promise.allSettled(running))
      }
      case 'write':
        return this.#write(scope, step.side)
      case 'failure':
        scope.permitFailure()
        scope.mustFail = 'a failed statement'
        return b.pool.sql('select 1 / 0').then(undefined, () => {})
      case 'throw':
        if (step.isTransient && !scope.isFirstAttempt) return
        scope.permitFailure(step.isTransient)
        throw new PlannedError(step.isTransient)
      case 'unprepared':
        if (!scope.isFirstAttempt) return
        scope.permitFailure(true)
        return b.pool.sql('insert into unprepared values (1)')
      case 'trigger':
        scope.attempt.lateEscapes.set('a', 'trigger')
        return this.#write(scope, 'a', 'myisam_source')
      case 'nested-send':
        return this.#sendInNested(scope)
      case 'hook':
        return tx[step.after](() => void this.hooks.push({ scope, after: step.after }))
      case 'late-response':
        if (!scope.isCaller) return
        scope.permitFailure()
        scope.mustNotRetry = 'a call that has committed by itself'
        return failBeforeResponse(tx, new PlannedError(true))
      case 'unclear-hook': {
        scope.permitFailure()
        scope.mustFail = 'a hook that may belong to a savepoint'
        const client = b.ofConnection(await tx.enlist(b.resource))
        await client.sql('savepoint unclear')
        await setImmediate()
        tx.afterCommit(() => {})
        return client.sql('rollback to savepoint unclear')
      }
    }
  }

  async #enlist(step: Enlist, scope: Scope, tx: Transaction): Promise<void> {
    const { side, fault } = step
    const handlers = handlersOf(step, scope, (state) => this.#newWrite(scope, side, { state }))
    const service = this.#deployment.ownServices.get(votesEarly(fault) ? 'early-vote' : side)!
    if (fault === 'escaping-work') scope.mustBeNamed = serviceNameOf(side)
    const hasVoted = await service.call(tx, handlers, fault).catch((error: unknown) => this.trace.errors.push(error))
    if (fault === 'forbidden-vote' && hasVoted === true && !scope.isCaller) this.processWarnings.push(/has voted/)
  }

  #write(scope: Scope, side: Side, table = 'bookings'): Promise<void> {
    const write = { id: ++lastId, side, attempt: scope.attempt, isTriggered: table !== 'bookings' }
    return replied((reply) => {
      this.trace.writes.push({ ...write, reply, scopes: scope.calls.map((call) => call.reply) })
      return this.#insert(write.id, side, table)
    })
  }

  #sendInNested(scope: Scope): Promise<void> {
    const { databases, outbox } = this.#deployment
    return replied((reply) => {
      const message = { topic: String(this.#newWrite(scope, 'b', reply)), value: null }
      const send = async ({ handle }: Client): Promise<void> =>
        void (await outbox!.send(message, { transaction: handle }))
      return this.#outliving(databases.b.pool.transaction!(send))
    })
  }

  /** Nothing awaits this write, so it must be committed with `scope`, or by itself without one. */
  async #unobservedWrite(scope: Scope | undefined, promisesBefore = 0): Promise<void> {
    const id = this.#newWrite(scope, 'b', { state: 'done' })
    for (let count = 0; count < promisesBefore; count++) await undefined
    await this.#insert(id, 'b', 'bookings').catch(() => {})
  }

  #newWrite(scope: Scope | undefined, side: Side, reply: Reply): number {
    const scopes = scope?.calls.map((call) => call.reply) ?? []
    this.trace.writes.push({
      id: ++lastId,
      side,
      attempt: scope?.attempt,
      isTriggered: false,
      reply,
      scopes,
    })
    return lastId
  }

  async #insert(id: number, side: Side, table: string): Promise<void> {
    await this.#outliving(this.#deployment.databases[side].pool.sql(`insert into ${table} values (${id}, 'service')`))
  }

  #outliving(work: PromiseLike<unknown>): Promise<unknown> {
    this.running += 1
    return Promise.resolve(work).finally(() => (this.running -= 1))
  }

  async #call(call: Call, parent: Scope, tx: Transaction): Promise<void> {
    const isForwarded = call.via.startsWith('forward')
    if (isForwarded && parent.ticket === undefined) return
    const scope = parent.child(call.isOptional)
    this.scopes.push(scope)
    if (call.via === 'forward-late') {
      // The handler's vote is final by then, and no report lists this work.
      scope.permitFailure()
      scope.reply.state = 'failed'
      parent.afterResponse = AsyncResource.bind(() => this.#send(call, scope, parent, tx).catch(() => {}))
      return
    }
    if (isForwarded) {
      scope.permitFailure()
      parent.permitFailure()
      parent.mustFail = 'a forwarded ticket'
    }
    if (call.variant === 'unjoined') {
      scope.permitFailure()
      // Even below an optional call, because a transient failure is then final.
      scope.attempt.mayAbort = true
      if (!call.isOptional) parent.mustFail = 'a success without a report'
      parent.mustNotRetry = 'a call that has committed by itself'
    }
    if (call.via === 'forward-unawaited') {
      // The application takes the call for a success.
      scope.reply.state = 'done'
      return void this.#outliving(this.#send(call, scope, parent, tx)).catch(() => {})
    }
    const answer = await this.#send(call, scope, parent, tx).catch((error: unknown) => ({ error }))
    const isDone = 'status' in answer && answer.status < 400
    scope.reply.state = isDone ? 'done' : 'failed'
    if ('status' in answer) parent.received = answer.headers
    else this.trace.errors.push(answer.error)
    // Without a report, `tx.joined` cannot tell an optional call from another that is open.
    if ('error' in answer && call.via === 'headers' && call.isOptional && scope.mayFail && parent.hasParallelSteps)
      parent.permitFailure()
    if (isDone || call.isOptional) return
    parent.mustFail = 'a failed call'
    if (!call.isUnchecked || 'error' in answer) throw 'error' in answer ? answer.error : new StatusError(answer.status)
    // The handler's status will not show that the failure was transient.
    if (!parent.isCaller && scope.mayFail) parent.permitFailure()
  }

  async #send(call: Call, scope: Scope, parent: Scope, tx: Transaction): Promise<Answer> {
    const { framework, replica, variant, via } = call
    const route = (to: number, handler: Handler): string =>
      this.#deployment.route(parent.calls.length, to, framework, handler)
    let finishUpload = (): void => {}
    const uploadEnd = new Promise<void>((resolve) => (finishUpload = resolve))
    const handler: Handler = {
      variant,
      run: (ticket) => this.#handle(call, scope, ticket),
      write: () =>
        variant === 'access-log' || variant === 'unjoined'
          ? this.#unobservedWrite(undefined)
          : this.#write(scope, 'b').catch(() => {}),
      keepCopy: (ticket) => scope.keepTicket(ticket),
      finishUpload,
    }
    const failing: Handler = { ...handler, run: async () => ({ status: 503, headers: {} }) }
    const writing: Handler = {
      ...handler,
      run: () => this.#write(scope, 'b').then(() => ({ status: 200, headers: {} })),
    }
    const first = variant === 'balanced' ? failing : variant === 'duplicated' && this.#lostCall(handler, parent)
    const branches = 2 * callsIn([call]).length + enlistsIn([call]).length
    const answer = await CLIENTS[via](tx, {
      url: route(replica, handler),
      discardedUrl: first ? route(1 - replica, first) : undefined,
      firstUrl: variant === 'fanned-out' ? route(1 - replica, writing) : undefined,
      uploadEnd: variant === 'listener' || (variant === 'late-listener' && via !== 'fetch') ? uploadEnd : undefined,
      // Every write has a row of its own. The default of `branches` suffices only for the caller's small calls.
      options: {
        optional: call.isOptional,
        independent: true,
        ...(!(parent.isCaller && branches <= 4) && { branches }),
      },
      passesStatus: variant !== 'returned-conflict' && call.omitsStatus !== true,
      ownTicket: parent.ticket!,
    })
    await scope.afterResponse?.()
    return answer
  }

  /** A handler that writes and succeeds, but whose response the caller never receives. */
  #lostCall(handler: Handler, parent: Scope): Handler {
    const run = async (): Promise<Answer> => {
      await this.#insert(this.#newWrite(parent, 'b', { state: 'failed' }), 'b', 'bookings')
      return { status: 200, headers: {} }
    }
    return { ...handler, run }
  }

  async #handle({ body, variant, framework }: Call, scope: Scope, ticket: unknown): Promise<Answer> {
    scope.keepTicket(ticket)
    const isConflict = variant === 'conflict' || variant === 'returned-conflict' || variant === 'pool-listener'
    const isUnavailable = variant === 'unavailable' && scope.isFirstAttempt
    if (isUnavailable) scope.permitFailure(true)
    if (MAY_FAIL.includes(variant)) scope.permitFailure()
    await this.#steps(body, scope, this.#deployment.currentTransaction()!)
    if (variant === 'pool-listener')
      await onRelease(this.#deployment.databases.b, () => this.#unobservedWrite(undefined))
    if (variant === 'left-stream') await leaveStream(this.#deployment.databases.a)
    // A handler with Node's response ends its call at once, and a later statement is simply too late.
    const endsAtOnce = (VARIANTS.listener as readonly string[]).includes(framework)
    if (variant === 'forgotten') void this.#unobservedWrite(scope, endsAtOnce ? 0 : ORM_PROMISES)
    const relayed = Object.entries(scope.received).filter(([name]) => RELAYED_HEADER.test(name))
    const headers = variant === 'relayed' ? Object.fromEntries(relayed) : {}
    return { status: isConflict ? 409 : isUnavailable ? 503 : 200, headers }
  }
}
