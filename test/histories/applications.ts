import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { ServerProcess } from '../../src/demo/local-fleet/index.ts'
import { javascriptOf } from '../support/javascript.support.ts'
import { plainEnvironment } from '../support/program.support.ts'
import { nowNs } from './journal.ts'
import type { ApplicationNews, ApplicationOrders, Order } from './messages.ts'

const PROGRAM = fileURLToPath(new URL('./application.ts', import.meta.url))

/** One life of an application: what it wrote down, whose threads were its, and when it was over. */
export interface Life {
  readonly slot: number
  readonly journal: string
  /** Undefined while it runs. */
  endedNs: number | undefined
}

export interface ApplicationsOptions {
  readonly directory: string
  /** So many run at a time. A killed one has its successor in the same slot. */
  readonly slots: number
  readonly epoch: bigint
  readonly common: Pick<ApplicationOrders, 'coordinators' | 'stores' | 'workers' | 'seed'>
  readonly onAppends: (count: number) => void
}

/** The application processes: started, killed, and replaced. One is always held in readiness, because a start takes its time. */
export class Applications {
  readonly lives: Life[] = []
  readonly #options: ApplicationsOptions
  readonly #running = new Map<number, ServerProcess>()
  #spare: ServerProcess | undefined
  #generation = 0
  #isStopping = false
  /** The first that ended by itself, if one did: then the run proves nothing. */
  failure: string | undefined

  constructor(options: ApplicationsOptions) {
    this.#options = options
  }

  /** Resolves when all are at work. */
  async startAll(): Promise<void> {
    const first = Array.from({ length: this.#options.slots }, () => this.#makeSpare())
    this.#spare = this.#makeSpare()
    await Promise.all([...first, this.#spare].map((each) => each.heard()))
    for (const [slot, each] of first.entries()) this.#begin(slot, each)
  }

  /** From now on these keys are used. */
  use(generation: number): void {
    this.#generation = generation
    for (const each of this.#running.values()) each.send({ kind: 'generation', generation } satisfies Order)
  }

  /** Kills one with SIGKILL, amid its transactions, and puts another in its place. */
  async kill(slot: number): Promise<void> {
    const victim = this.#running.get(slot)
    if (victim === undefined || this.#spare === undefined) return
    await victim.kill()
    if (this.#isStopping) return
    this.#begin(slot, this.#spare)
    this.#spare = this.#makeSpare()
  }

  /** Lets all end their transactions; kills those that take longer than `graceMs`. */
  async stop(graceMs: number): Promise<void> {
    this.#isStopping = true
    const running = [...this.#running.values()]
    await Promise.all([
      this.#spare?.kill(),
      ...running.map((each) => each.stopBy({ kind: 'stop' } satisfies Order, graceMs)),
    ])
  }

  /** Starts a process that waits for its orders. */
  #makeSpare(): ServerProcess {
    const onMessage = (news: ApplicationNews): void => {
      if (news.kind === 'appends') this.#options.onAppends(news.count)
    }
    const spare = new ServerProcess({
      name: 'application',
      args: [javascriptOf(PROGRAM)],
      env: plainEnvironment(),
      onMessage,
    })
    spare.start()
    return spare
  }

  #begin(slot: number, application: ServerProcess): void {
    const { directory, epoch, common } = this.#options
    const number = this.lives.length + 1
    const journal = join(directory, `application-${number}.jsonl`)
    const life: Life = { slot, journal, endedNs: undefined }
    // It may be killed before it has written anything.
    writeFileSync(journal, '')
    this.lives.push(life)
    this.#running.set(slot, application)
    void application.ended().then(({ code, signal }) => {
      life.endedNs = nowNs(epoch)
      if (code !== 0 && signal !== 'SIGKILL')
        this.failure ??= `application ${number} ended by itself (${signal ?? `exit code ${code}`})`
    })
    const seed = common.seed * 1_000 + number
    const generation = this.#generation
    application.send({
      kind: 'start',
      ...common,
      seed,
      number,
      journal,
      epoch: String(epoch),
      generation,
    } satisfies Order)
  }
}
