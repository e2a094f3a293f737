import { setTimeout as sleep } from 'node:timers/promises'
import type { Concordat } from '../../src/client/index.ts'
import type { IsolationLevel } from '../../src/databases/sql/index.ts'
import type { Database } from './database.support.ts'
import { COMMIT } from './gate.support.ts'

/**
 * What happens to the commits of prepared branches in the second database.
 *
 * - `late`: they arrive after the last step.
 * - `cut`: their sessions end first, which is what the database sees when the application dies.
 */
export type PhaseTwo = 'prompt' | 'late' | 'cut'

export interface Setting {
  readonly concordat: Concordat
  readonly databases: readonly [Database, Database]
  readonly isolation: IsolationLevel | 'globally serializable'
  readonly phaseTwo: PhaseTwo
  /** The first statements of each transaction. */
  readonly begin: () => Promise<void>
}

const ROLLBACK = new Error('the scenario rolls back')
const POLL_MS = 2

/** Runs the steps of transactions in a given order. A step that waits for a lock lets the next one go ahead, as in Hermitage. */
export class Schedule {
  readonly #setting: Setting
  readonly #actors: Actor[] = []
  /** Those whose first commit was cut. Their repeated commits are only held. */
  readonly #cut = new Set<Actor>()

  constructor(setting: Setting) {
    this.#setting = setting
    if (setting.phaseTwo !== 'prompt') setting.databases[1].gate.hold(COMMIT)
  }

  actor(): Actor {
    const actor = new Actor(this.#setting, () => this.#settled())
    this.#actors.push(actor)
    return actor
  }

  /** Resolves when every transaction has ended in both databases. @throws an error that no conflict explains */
  async finish(): Promise<void> {
    const { databases } = this.#setting
    databases[1].gate.open()
    await Promise.all(this.#actors.map(({ ended }) => ended))
    for (const { prepared } of databases) while ((await prepared()).length > 0) await sleep(POLL_MS)
    for (const { failure } of this.#actors) if (failure !== undefined) throw failure
  }

  /** Resolves when each transaction has run its steps, waits for a lock, or has committed in the first database only. */
  async #settled(): Promise<void> {
    const { databases, phaseTwo } = this.#setting
    const progress = (): string => this.#actors.map(({ stepsLeft }) => stepsLeft).join()
    for (; ; await sleep(POLL_MS)) {
      const before = progress()
      const busy = this.#actors.filter(({ stepsLeft }) => stepsLeft > 0)
      if (busy.length === 0) return
      const held = busy.filter(({ txid }) => txid !== undefined && databases[1].gate.holds(txid))
      const prepared = held.length === 0 ? '' : (await databases[0].prepared()).join()
      if (held.some(({ txid }) => prepared.includes(txid!))) continue
      if (phaseTwo === 'cut' && held.some((actor) => !this.#cut.has(actor))) {
        for (const actor of held) this.#cut.add(actor)
        databases[1].gate.dropHeld()
        continue
      }
      const waits = await Promise.all(databases.map(({ lockWaits }) => lockWaits()))
      if (progress() === before && waits[0]! + waits[1]! === busy.length - held.length) return
    }
  }
}

type Step = (() => Promise<unknown>) | 'commit'

/** A transaction. It begins with its first step. After an abort its steps do nothing. */
export class Actor {
  /** What `read` and `count` have returned. */
  readonly reads: number[] = []
  txid: string | undefined
  ended: Promise<void> | undefined
  hasCommitted = false
  /** Whether a database or the coordinator has aborted it. */
  isVictim = false
  failure: unknown
  readonly #setting: Setting
  readonly #settled: () => Promise<void>
  readonly #steps: Step[] = []
  #wake = (): void => {}
  #isOver = false

  constructor(setting: Setting, settled: () => Promise<void>) {
    this.#setting = setting
    this.#settled = settled
  }

  get stepsLeft(): number {
    return this.#isOver ? 0 : this.#steps.length
  }

  read(database: Database): Promise<void> {
    return this.#select(database, 'SELECT n FROM items WHERE id = 0')
  }

  /** Counts the rows that `insert` adds. */
  count(database: Database): Promise<void> {
    return this.#select(database, 'SELECT COUNT(*) AS n FROM items WHERE n = 100')
  }

  write(database: Database, value: number | (() => number)): Promise<void> {
    return this.#add(() =>
      database.query(`UPDATE items SET n = ${typeof value === 'number' ? value : value()} WHERE id = 0`),
    )
  }

  insert(database: Database): Promise<void> {
    return this.#add(() => database.query('INSERT INTO items VALUES (1, 100)'))
  }

  commit(): Promise<void> {
    return this.#add('commit')
  }

  rollBack(): Promise<void> {
    return this.#add(() => Promise.reject(ROLLBACK))
  }

  #select(database: Database, sql: string): Promise<void> {
    return this.#add(async () => this.reads.push(Number((await database.query(sql))[0]?.n)))
  }

  #add(step: Step): Promise<void> {
    this.#steps.push(step)
    this.#wake()
    this.ended ??= this.#run()
    return this.#settled()
  }

  async #run(): Promise<void> {
    const { concordat, databases, isolation: level } = this.#setting
    const isolation =
      level === 'globally serializable'
        ? level
        : Object.fromEntries(databases.map(({ resource }) => [resource.name, level]))
    try {
      await concordat.transaction({ isolation }, ({ txid }) => this.#runSteps(txid))
      this.hasCommitted = true
    } catch (error) {
      this.isVictim = (error as { retryable?: unknown }).retryable === true
      if (!this.isVictim && error !== ROLLBACK) this.failure = error
    }
    this.#isOver = true
  }

  async #runSteps(txid: string): Promise<void> {
    this.txid = txid
    await this.#setting.begin()
    for (let step = this.#steps[0]; step !== 'commit'; step = this.#steps[0]) {
      if (step === undefined) {
        await new Promise<void>((resolve) => {
          this.#wake = resolve
        })
      } else {
        await step()
        this.#steps.shift()
      }
    }
  }
}
