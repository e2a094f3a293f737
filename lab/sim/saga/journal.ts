import type { Concordat, Transaction } from '../../../src/client/index.ts'
import type { Resource } from '../../../src/databases/sql/index.ts'
import type { Send } from '../../../src/databases/sql/tables/statement.ts'
import { NotWritten } from '../../../src/workflows/saga/errors.ts'
import { VERSION_NOTE } from '../../../src/workflows/saga/journal/notes.ts'
import { RECHECK_MS, SagaJournal } from '../../../src/workflows/saga/journal/saga-journal.ts'
import {
  DIVERGED,
  type Owned,
  type Runnable,
  type SagaRow,
  type SagaState,
  type StepRow,
  type StepState,
  sagaOf,
  type UNCONFIRMED,
} from '../../../src/workflows/saga/journal/saga-rows.ts'
import { WAKE } from '../../../src/workflows/saga/journal/tables.ts'
import type { Row, SimDatabase, SimSession } from '../databases/index.ts'
import { SimEvents } from './events.ts'

/** A statement can't be sent to a simulated database. So `send` only carries the session that the journal uses. */
export type Carrier = Send & { readonly session: SimSession }

const OPEN = new Set(['running', 'turning'])
const TABLES = ['saga', 'step', 'runner', 'event']

const isOpen = (row: Row): boolean =>
  (row.state === 'running' || row.state === 'waiting') && !('problem' in row) && !('result' in row)

export const keyOf = (...parts: readonly string[]): string => parts.join('\n')

/**
 * The sagas' tables in a simulated database. Each method does to rows what the statement of `SagaJournal` does, with
 * the same locks, and `journal.test.ts` compares both. Everything else is the production code: runner, steps,
 * transactions, takeover.
 */
export class SimJournal extends SagaJournal {
  override readonly codes = {
    announce: async () => {},
    stranded: async () => [],
    awaitedVersion: async () => 0,
  } as never
  override readonly events: SimEvents
  override readonly operations: never
  readonly #resource: Resource<SimSession>
  readonly #nowMs: () => number

  static createTables({ store }: SimDatabase): void {
    for (const table of TABLES) store.createTable(table, 'key')
  }

  /** @param nowMs the database's clock */
  constructor(concordat: Concordat, resource: Resource<SimSession>, nowMs: () => number) {
    super(concordat, resource, 'concordat_saga')
    this.#resource = resource
    this.#nowMs = nowMs
    this.events = new SimEvents(nowMs)
    this.operations = {
      cancel: (send: Send, name: string, id: string, reason: string) => this.#cancel(send, name, id, reason),
      retry: (send: Send, name: string, id: string) => this.#retry(send, name, id),
    } as never
  }

  override async open(): Promise<void> {}
  override async assertVisible(): Promise<void> {}

  override async sendIn(tx: Transaction): Promise<Send> {
    const session = await tx.enlist(this.#resource)
    const send = (): never => {
      throw new Error('a simulated database knows no SQL')
    }
    return Object.assign(send, { session }) as unknown as Carrier
  }

  override async begin(send: Send, name: string, id: string, input: string, runner: string | undefined) {
    const { session } = send as Carrier
    const key = keyOf(name, id)
    if ((await session.lock('saga', key)) !== undefined) return undefined
    const now = this.#nowMs()
    await session.put('saga', key, {
      ...{ key, name, id, state: 'running', input, epoch: 1, begunMs: now, changedMs: now },
      ...(runner !== undefined && { runner }),
    })
    return this.find(send, name, id)
  }

  override async find(send: Send, name: string, id: string): Promise<SagaRow | undefined> {
    const row = await (send as Carrier).session.read('saga', keyOf(name, id))
    return row && this.#view(row)
  }

  override async ofRunner(send: Send, runner: string) {
    const rows = await (send as Carrier).session.scan('saga')
    return rows
      .filter((row) => row.runner === runner && OPEN.has(String(row.state)))
      .map(({ name, id, state, problem }) => ({
        name: String(name),
        id: String(id),
        cancelled: state === 'running' && problem !== undefined ? String(problem) : undefined,
      }))
  }

  override async abandoned(
    send: Send,
    wanted: readonly Runnable[],
    silentMs: number,
    limit: number,
    dead: readonly string[] = [],
  ) {
    const { session } = send as Carrier
    const seen = new Map((await session.scan('runner')).map(({ key, seenMs }) => [key, Number(seenMs)]))
    const isDead = ({ runner }: Row): boolean =>
      runner === undefined ||
      dead.includes(String(runner)) ||
      (seen.get(runner) ?? Number.NEGATIVE_INFINITY) < this.#nowMs() - silentMs
    const [rows, isRunnable] = [await session.scan('saga'), await this.#runnable(send, wanted)]
    return rows
      .filter((row) => OPEN.has(String(row.state)) && isRunnable(row) && isDead(row))
      .sort((a, b) => Number(a.changedMs) - Number(b.changedMs))
      .slice(0, limit)
      .map((row) => this.#view(row))
  }

  override async due(send: Send, wanted: readonly Runnable[], limit: number) {
    const isRunnable = await this.#runnable(send, wanted)
    const { session } = send as Carrier
    const due = (await session.scan('event')).filter((row) => row.event === WAKE && Number(row.dueMs) <= this.#nowMs())
    const found: SagaRow[] = []
    for (const { name, id } of due.sort((a, b) => Number(a.dueMs) - Number(b.dueMs))) {
      const row = await session.read('saga', keyOf(String(name), String(id)))
      if ((row?.state === 'waiting' || row?.state === DIVERGED) && isRunnable(row)) found.push(this.#view(row))
    }
    return found.slice(0, limit)
  }

  override async take(send: Send, { name, id, epoch }: Owned, runner: string): Promise<boolean> {
    const row = await this.#lockRow(send, name, id)
    if (row?.epoch !== epoch || !(OPEN.has(String(row.state)) || row.state === 'waiting' || row.state === DIVERGED))
      return false
    const { problem: _, ...others } = row
    const state = row.state === 'turning' ? 'turning' : 'running'
    await this.#put(send, { ...(row.state === DIVERGED ? others : row), epoch: epoch + 1, runner, state } as Row)
    await this.events.forget(send, name, id, WAKE)
    return true
  }

  override async suspend(
    send: Send,
    { name, id, epoch }: Owned,
    events: readonly string[],
    untilMs: number | undefined,
  ): Promise<boolean> {
    const row = await this.#lockRow(send, name, id)
    const maySuspend = row?.epoch === epoch && isOpen(row)
    if (!maySuspend) return false
    const { runner: _, ...others } = row
    const isAwaiting = await this.events.await(send, name, id, events, untilMs)
    await this.#put(send, { ...others, state: isAwaiting ? 'waiting' : 'running' } as Row)
    return isAwaiting
  }

  /** The simulated database has no statements outside of transactions. */
  override runPlain<T>(work: (send: Send) => Promise<T>): Promise<T> {
    return this.run(work)
  }

  protected override async wake(send: Send, name: string, id: string): Promise<boolean> {
    const row = await this.#lockRow(send, name, id)
    if (row !== undefined && isOpen(row)) await this.#put(send, { ...row, state: 'running' })
    return row !== undefined && (isOpen(row) || row.state === DIVERGED)
  }

  override async diverge(send: Send, { name, id, epoch }: Owned, problem: string): Promise<boolean> {
    const row = await this.#lockRow(send, name, id)
    if (row?.epoch !== epoch || row.state !== 'running' || !isOpen(row)) return false
    const { runner: _, ...others } = row
    await this.#put(send, { ...others, state: DIVERGED, problem } as Row)
    await this.events.putNote(send, name, id, { note: WAKE, number: this.#nowMs() + RECHECK_MS })
    return true
  }

  override async steps(send: Send, { name, id }: Pick<Owned, 'name' | 'id'>): Promise<readonly StepRow[]> {
    const rows = (await (send as Carrier).session.scan('step')).filter((row) => row.name === name && row.id === id)
    return rows
      .sort((a, b) => Number(a.place) - Number(b.place))
      .map(({ step, place, state, hasUndo, result }) => ({
        step: String(step),
        place: Number(place),
        state: state as StepState,
        hasUndo: hasUndo === 1,
        result: String(result),
      }))
  }

  override async addStep(send: Send, { name, id, epoch }: Owned, row: StepRow): Promise<void> {
    const saga = await this.#lockRow(send, name, id)
    const isRunning = row.state === 'refused' || (saga !== undefined && !('problem' in saga))
    if (saga?.epoch !== epoch || !isRunning) throw new NotWritten()
    const { session } = send as Carrier
    const key = keyOf(name, id, row.step)
    if ((await session.lock('step', key)) !== undefined) throw new NotWritten()
    const { step, place, state, hasUndo, result } = row
    await session.put('step', key, { key, name, id, step, place, state, hasUndo: hasUndo ? 1 : 0, result })
  }

  override async changeStep(send: Send, { name, id, epoch }: Owned, step: string, state: StepState, result: string) {
    if ((await this.#lockRow(send, name, id))?.epoch !== epoch) throw new NotWritten()
    const { session } = send as Carrier
    const row = await session.lock('step', keyOf(name, id, step))
    if (row === undefined || row.state === state) throw new NotWritten()
    await session.put('step', keyOf(name, id, step), { ...row, state, result })
  }

  override async return(send: Send, { name, id, epoch }: Owned, state: 'running' | 'done', result: string, ended = 0) {
    const steps = await this.steps(send, { name, id })
    if (steps.filter((step) => step.state !== 'begun').length < ended) throw new NotWritten()
    const row = await this.#lockRow(send, name, id)
    if (row?.epoch !== epoch || 'problem' in row) throw new NotWritten()
    await this.#put(send, { ...row, state, result })
  }

  override async change(
    send: Send,
    { name, id, epoch }: Owned,
    state: SagaState | typeof UNCONFIRMED,
    result: string,
    problem?: string,
  ): Promise<void> {
    const row = await this.#lockRow(send, name, id)
    if (row?.epoch !== epoch) throw new NotWritten()
    const { problem: _, ...others } = row
    await this.#put(send, { ...others, state, result, ...(problem !== undefined && { problem }) } as Row)
  }

  override async beat(send: Send, runner: string, graceMs = 0): Promise<void> {
    await (send as Carrier).session.put('runner', runner, { key: runner, seenMs: this.#nowMs() + graceMs })
  }

  override async runners(send: Send) {
    const rows = await (send as Carrier).session.scan('runner')
    return rows.map(({ key, seenMs }) => ({
      id: String(key),
      session: 0,
      seenMs: Number(seenMs),
      forMs: this.#nowMs() - Number(seenMs),
    }))
  }

  /** The worst case for this hint: it also reports live runners as dead. */
  override async hasEnded(): Promise<boolean> {
    return true
  }

  override async leave(send: Send, runner: string): Promise<void> {
    await (send as Carrier).session.put('runner', runner, undefined)
  }

  async #cancel(send: Send, name: string, id: string, reason: string): Promise<boolean> {
    const row = await this.#lockRow(send, name, id)
    if (row === undefined || !(isOpen(row) || row.state === DIVERGED)) return false
    await this.#put(send, { ...row, state: 'running', problem: reason })
    return true
  }

  async #retry(send: Send, name: string, id: string): Promise<boolean> {
    const row = await this.#lockRow(send, name, id)
    if (row?.state !== 'stuck' && row?.state !== DIVERGED) return false
    const { runner: _, problem, ...others } = row
    await this.#put(send, {
      ...others,
      ...(row.state === 'stuck'
        ? { state: 'turning', ...(problem !== undefined && { problem }) }
        : { state: 'running' }),
    } as Row)
    return true
  }

  async #runnable(send: Send, wanted: readonly Runnable[]): Promise<(saga: Row) => boolean> {
    const notes = (await (send as Carrier).session.scan('event')).filter(({ event }) => event === VERSION_NOTE)
    return (saga) => {
      const stored = Number(notes.find(({ name, id }) => name === saga.name && id === saga.id)?.dueMs ?? 0)
      return wanted.some(({ name, version }) => name === saga.name && version >= stored)
    }
  }

  /** An UPDATE and a SELECT … FOR SHARE both wait for the row's lock, and then see what is committed. */
  #lockRow(send: Send, name: string, id: string): Promise<Row | undefined> {
    return (send as Carrier).session.lock('saga', keyOf(name, id))
  }

  async #put(send: Send, row: Row): Promise<void> {
    await (send as Carrier).session.put('saga', row.key!, { ...row, changedMs: this.#nowMs() })
  }

  #view(row: Row): SagaRow {
    const { name, id, state, input, result = null, problem = null, epoch, runner = null, begunMs } = row
    return sagaOf([name, id, state, input, result, problem, epoch, runner, begunMs, this.#nowMs() - Number(begunMs)])
  }
}
