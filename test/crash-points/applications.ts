import { fileURLToPath } from 'node:url'
import { ServerProcess } from '../../src/demo/local-fleet/index.ts'
import { javascriptOf } from '../support/javascript.support.ts'
import { plainEnvironment } from '../support/program.support.ts'
import { until } from '../support/waiting.support.ts'
import type { Deed, News, Order, Places } from './messages.ts'

const PROGRAM = fileURLToPath(new URL('./application.ts', import.meta.url))

interface Process {
  readonly process: ServerProcess
  readonly ready: Promise<void>
}

/** The application that is at work, and its successor, which is always held in readiness: a start takes its time. */
export class Applications {
  readonly #places: Places
  readonly #env: Readonly<Record<string, string>>
  readonly #onNews: (news: News) => void
  #current: Process | undefined
  #spare: Process | undefined
  #isResting = true

  constructor(places: Places, env: Readonly<Record<string, string>>, onNews: (news: News) => void) {
    this.#places = places
    this.#env = env
    this.#onNews = onNews
  }

  /** Starts one unless one runs. */
  async start(): Promise<void> {
    if (this.#isRunning) return
    this.#current = this.#spare ?? this.#make()
    this.#spare = undefined
    await this.#current.ready
    this.#isResting = true
    this.#spare = this.#make()
  }

  /** It does these over and over. */
  work(deeds: readonly Deed[]): void {
    this.#isResting = false
    this.#send({ kind: 'work', deeds })
  }

  /** Resolves when everything that it began has ended; at once when none runs. */
  async rest(): Promise<void> {
    this.#send({ kind: 'rest' })
    await until('the application has ended its transactions', () => this.#isResting || !this.#isRunning)
  }

  /** Resolves when the present one has ended. */
  async gone(): Promise<void> {
    await this.#current?.process.ended()
  }

  async stop(): Promise<void> {
    await Promise.all([this.#current?.process.kill(), this.#spare?.process.kill()])
  }

  get #isRunning(): boolean {
    return this.#current?.process.isRunning === true
  }

  #make(): Process {
    const process: ServerProcess = new ServerProcess({
      name: 'application',
      args: [javascriptOf(PROGRAM), JSON.stringify(this.#places)],
      env: { ...plainEnvironment(), ...this.#env },
      onMessage: (news: News) => {
        if (news.kind === 'resting' && this.#current?.process === process) this.#isResting = true
        else this.#onNews(news)
      },
    })
    process.start()
    return { process, ready: process.heard() }
  }

  #send(order: Order): void {
    this.#current?.process.send(order)
  }
}
