import { expect } from 'vitest'
import { sleep } from '../../../src/base/index.ts'
import type { Transaction } from '../../../src/client/index.ts'
import { outside } from '../../../src/databases/sql/index.ts'
import {
  type Saga,
  type SagaDefinition,
  type SagaOptions,
  Sagas,
  type SagasOptions,
} from '../../../src/workflows/saga/index.ts'
import { quiet } from '../../support/saga/application.ts'
import type { SimSession } from '../databases/index.ts'
import { ApplicationWorld, insist, type SimApplication } from '../sql-tables/world.ts'
import { SimJournal } from './journal.ts'

export interface CodeApplication extends SimApplication {
  readonly sagas: Sagas
  /** How many applications have started before this one. */
  readonly number: number
  /** Adds a word to the second database, in `tx`. */
  add(tx: Transaction, word: string): Promise<unknown>
}

export interface CodeWorldOptions extends Pick<SagasOptions, 'concurrency'> {
  /** Defines the sagas of one application. The first one to start also runs the function that this returns. */
  readonly define: (application: CodeApplication, world: CodeWorld) => () => Promise<unknown>
  /** The run ends when this holds. Default: every saga has ended or is stuck. */
  readonly until?: (world: CodeWorld) => boolean
  readonly seed?: number
  /** The class of another release. */
  readonly Sagas?: typeof Sagas
}

/** Two simulated applications that run the sagas of a test. */
export class CodeWorld extends ApplicationWorld {
  readonly #options: CodeWorldOptions
  readonly #processes: SimApplication['process'][] = []

  constructor(options: CodeWorldOptions) {
    super({ seed: options.seed ?? 1 })
    this.#options = options
    SimJournal.createTables(this.databases[0]!)
    this.databases[1]!.store.createTable('words')
  }

  get states(): readonly string[] {
    return this.databases[0]!.store.committedRows('saga').map(({ state }) => String(state))
  }

  get problem(): string {
    return String(this.databases[0]!.store.committedRows('saga')[0]?.problem)
  }

  get words(): readonly string[] {
    return this.databases[1]!.store.committedRows('words').map(({ word }) => String(word))
  }

  protected unfinished(): string | undefined {
    const { states } = this
    const isOver = this.#options.until?.(this) ?? (states.length > 0 && states.every((state) => !/ing$/.test(state)))
    return isOver ? undefined : `the sagas are ${[...new Set(states)]}`
  }

  protected problems(): readonly string[] {
    return []
  }

  protected async run(application: SimApplication): Promise<void> {
    const { process, concordat, resources, random } = application
    const { concurrency = 50, define } = this.#options
    const journal = new SimJournal(concordat, resources[0], () => this.world.nowMs)
    // A paused process keeps its sessions.
    journal.hasEnded = async () => !this.#processes.some((each) => each.alive && each.paused)
    this.#processes.push(process)
    const sagas = new (this.#options.Sagas ?? Sagas)(
      concordat,
      { name: 'test', database: resources[0], logger: quiet, concurrency },
      { clock: process.clock, random, journal },
    )
    const add: CodeApplication['add'] = async (tx, word) =>
      ((await tx.enlist(resources[1])) as SimSession).insert('words', { word })
    const number = this.#processes.length - 1
    const begin = define({ ...application, sagas, number, add }, this)
    await insist(process, () => sagas.start())
    if (number === 0) await insist(process, begin)
  }
}

export type Code = (saga: Saga, application: CodeApplication, world: CodeWorld) => unknown

interface PlayOptions extends Pick<CodeWorldOptions, 'until'> {
  /** What the application does after it has begun the saga. */
  readonly script?: (saga: SagaDefinition<unknown, unknown>, wait: (ms: number) => Promise<void>) => Promise<unknown>
}

/** Runs one saga, with the id 1, to its end. */
export async function play(
  code: Code,
  options: SagaOptions = {},
  { script, ...rest }: PlayOptions = {},
): Promise<CodeWorld> {
  const define: CodeWorldOptions['define'] = (application, world) => {
    const definition = application.sagas.define('test', (saga) => code(saga, application, world), options)
    return () =>
      outside(() => definition.begin('1', {})).then(() =>
        script?.(definition, (ms) => sleep(application.process.clock, ms)),
      )
  }
  const world = new CodeWorld({ define, ...rest })
  expect(await world.play()).toEqual([])
  return world
}
