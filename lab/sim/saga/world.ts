import { sleep } from '../../../src/base/index.ts'
import type { Transaction } from '../../../src/client/index.ts'
import { outside } from '../../../src/databases/sql/index.ts'
import { type SagaDefinition, Sagas } from '../../../src/workflows/saga/index.ts'
import type { SagaPoint } from '../../../src/workflows/saga/runner/runner-parts.ts'
import { quiet } from '../../support/saga/application.ts'
import { type Effect, type Plan, problemsOf } from '../../support/saga/generated-plan.ts'
import { type Effects, GeneratedSagas } from '../../support/saga/generated-sagas.ts'
import type { SimSession } from '../databases/index.ts'
import type { Process } from '../kernel/process.ts'
import { ApplicationWorld, insist, type SimApplication, type WorldOptions } from '../sql-tables/world.ts'
import { SimJournal } from './journal.ts'

const NAME = 'generated'

export interface SagaWorldOptions extends WorldOptions {
  readonly plan: Plan
  readonly events?: Readonly<Record<string, unknown>>
}

/** Two simulated applications that run one saga. */
export class SagaWorld extends ApplicationWorld {
  /** Called repeatedly while the saga is stuck. */
  onStuck = (): void => {}
  /** The results of the applications' `begin` calls. */
  readonly begun: boolean[] = []
  /** Called at each point of a saga that an application passes. */
  onPoint: (point: SagaPoint, process: Process) => Promise<void> | void = () => {}
  /** The saga's code, which a test can replace in the runs that follow. */
  plan: Plan
  #options: SagaWorldOptions
  readonly #paid = new Set<string>()
  /** The bank remembers a key after its refund, because the call of a process that was paused may come later (S5). */
  readonly #refunded = new Set<string>()
  readonly #generated: GeneratedSagas
  readonly #definitions: { readonly process: Process; readonly definition: SagaDefinition<unknown, unknown> }[] = []

  constructor(options: SagaWorldOptions) {
    super(options)
    this.#options = options
    this.plan = options.plan
    SimJournal.createTables(this.databases[0]!)
    for (const { store } of this.databases) store.createTable('effects')
    this.#generated = new GeneratedSagas(this.#effects())
  }

  /** Replaces the plan before the run. */
  setPlan(plan: Plan): void {
    this.plan = plan
    this.#options = { ...this.#options, plan }
  }

  protected unfinished(): string | undefined {
    const { state } = this
    if (state === 'stuck' || state === 'diverged') this.onStuck()
    return state === 'done' || state === 'compensated' ? undefined : `the saga is ${state}: ${this.problem}`
  }

  /** The saga's row. */
  get state(): string {
    return String(this.#row?.state)
  }

  get problem(): string {
    return String(this.#row?.problem)
  }

  get #row() {
    return this.databases[0]!.store.committedRows('saga')[0]
  }

  /** Runs an operator's action on the saga, through an application. */
  operate(act: (saga: SagaDefinition<unknown, unknown>) => Promise<unknown>): void {
    const saga = this.#definitions.find(({ process }) => process.alive)
    if (saga === undefined) return
    this.world.dispatch(saga.process, () => {
      act(saga.definition).catch(() => {})
    })
  }

  protected async run({ process, concordat, resources, random }: SimApplication): Promise<void> {
    const [{ clock }, [journalDatabase]] = [process, resources]
    this.#resources.set(process, resources)
    const journal = new SimJournal(concordat, journalDatabase, () => this.world.nowMs)
    const onPoint = (point: SagaPoint): Promise<void> | void => this.onPoint(point, process)
    const sagas = new Sagas(
      concordat,
      { name: 'test', database: journalDatabase, logger: quiet },
      { clock, random, journal, onPoint },
    )
    const saga = sagas.define(NAME, (each) => {
      this.#processes.set(each, process)
      return this.#generated.run(each, this.plan)
    })
    this.#definitions.unshift({ process, definition: saga })
    await insist(process, () => sagas.start())
    // Both begin the same saga and send all of its events, at about the same time.
    await this.#begin(process, saga)
  }

  async #begin(process: Process, saga: SagaDefinition<unknown, unknown>): Promise<void> {
    this.begun.push(await insist(process, () => outside(() => saga.begin('1', {}))))
    for (const [event, data] of Object.entries(this.#options.events ?? {})) {
      await insist(process, () => outside(() => saga.tell('1', event, data)))
    }
  }

  readonly #resources = new WeakMap<Process, SimApplication['resources']>()
  readonly #processes = new WeakMap<object, Process>()

  #effects(): Effects {
    const external = async (saga: object, work: () => void): Promise<void> => {
      const process = this.#processes.get(saga)!
      await sleep(process.clock, process.random.below(50))
      if (process.alive) work()
      await sleep(process.clock, process.random.below(50))
    }
    return {
      add: async (saga, place, row, tx: Transaction) => {
        const session: SimSession = await tx.enlist(this.#resources.get(this.#processes.get(saga)!)![place]!)
        await session.insert('effects', { ...row, overtakes: this.#halfCommitted() })
      },
      pay: (saga, key) => external(saga, () => void this.#paid.add(key)),
      refund: (saga, key) => external(saga, () => void this.#refunded.add(key)),
    }
  }

  /** The steps whose receipt is committed while their work in the other database is not. */
  #halfCommitted(): string {
    const { parts } = this.#options.plan
    if (parts.some(({ length }) => length > 1)) return ''
    const [journal, other] = this.databases.map(({ store }) => store)
    const isThere = (name: string, what: string): boolean =>
      other!.committedRows('effects').some((row) => row.step === name && row.what === what)
    const halves = journal!.committedRows('step').filter(({ step, state }) => {
      const part = parts.flat().find(({ name }) => name === step)
      const what = { done: 'do', undone: 'undo' }[String(state)]
      return part?.places.includes(1) === true && what !== undefined && !isThere(part.name, what)
    })
    return halves.map(({ step }) => step).join()
  }

  protected problems(): readonly string[] {
    const early = this.databases
      .flatMap(({ store }) => store.committedRows('effects'))
      .find(({ overtakes }) => overtakes !== '')
    if (early !== undefined) return [`${early.what} ${early.step} has overtaken ${early.overtakes}`]
    const effects = this.databases.flatMap(({ store }, place) =>
      store.committedRows('effects').map((row) => ({ ...row, place }) as unknown as Effect & { readonly at: number }),
    )
    const paid = new Set(
      [...this.#paid].filter((key) => !this.#refunded.has(key)).map((key) => key.replace(/^.*\//, '')),
    )
    return problemsOf(
      this.#options.plan,
      this.state as 'done' | 'compensated',
      effects.sort((a, b) => a.at - b.at),
      paid,
    )
  }
}
