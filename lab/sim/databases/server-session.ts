import { type Clock, sleep, type Timer } from '../../../src/base/index.ts'
import type { Channel } from '../kernel/types.ts'
import type { HostProcess, MarkCallback, ServerFaults } from './host.ts'
import type { DatabaseRequest } from './requests.ts'
import { type DatabaseAnswer, KEEPALIVE_MS, PING, type PONG, SILENCE_MAX_MS } from './wire.ts'

export interface SessionParts {
  /** The database's own number of it. */
  readonly id: number
  readonly host: HostProcess
  readonly channel: Channel
  readonly faults: ServerFaults
  readonly mark: MarkCallback
  readonly onEnd: () => void
}

/**
 * The server's side of one connection. It carries out one request at a time.
 *
 * As in real servers, a busy session does not notice that its client has gone: it finishes the current request and
 * those that have arrived, and only then sees the end.
 */
export abstract class ServerSession {
  protected readonly host: HostProcess
  protected readonly faults: ServerFaults
  protected readonly mark: MarkCallback
  /** The session ends if no request arrives for this long. */
  protected idleMsMax: number | undefined
  readonly #channel: Channel
  readonly #onEnd: () => void
  readonly #requests: DatabaseRequest[] = []
  #isBusy = false
  #isOver = false
  #clientIsGone = false
  #heardMs: number
  #idle: Timer | undefined
  readonly #keepalive: Timer

  constructor({ id, host, channel, faults, mark, onEnd }: SessionParts) {
    this.host = host
    this.faults = faults
    this.mark = mark
    this.#channel = channel
    this.#onEnd = onEnd
    this.#heardMs = host.clock.monotonicMs()
    this.#keepalive = host.clock.every(KEEPALIVE_MS, () => this.#askClient())
    channel.onMessage = (value) => this.#receive(value as DatabaseRequest | typeof PONG)
    channel.onClose = () => this.#lostClient()
    channel.send({ kind: 'ready', id })
  }

  protected get clock(): Clock {
    return this.host.clock
  }

  /** Carries out one request. Must not throw. */
  protected abstract carryOut(request: DatabaseRequest): Promise<DatabaseAnswer>

  /** The client is gone: roll back what is not prepared. */
  protected abstract cleanUp(): void

  protected sleep(delayMs: number): Promise<void> {
    return sleep(this.clock, delayMs)
  }

  #end(): void {
    if (this.#isOver) return
    this.#isOver = true
    this.clock.cancel(this.#keepalive)
    this.#channel.close()
    this.cleanUp()
    this.#onEnd()
  }

  #receive(message: DatabaseRequest | typeof PONG): void {
    if (this.#isOver) return
    this.#heardMs = this.clock.monotonicMs()
    if (isPong(message)) return
    if (this.#idle !== undefined) this.clock.cancel(this.#idle)
    this.#requests.push(message)
    if (!this.#isBusy) void this.#work()
  }

  /** Sends a keepalive message, because a client whose machine lost power does not close its connection. */
  #askClient(): void {
    if (this.#clientIsGone) return
    if (this.clock.monotonicMs() - this.#heardMs < SILENCE_MAX_MS) return this.#channel.send(PING)
    this.mark('database: a client fell silent for ever')
    this.#channel.close()
    this.#lostClient()
  }

  #lostClient(): void {
    if (this.#clientIsGone) return
    this.#clientIsGone = true
    if (this.#isBusy) this.mark('database: its client went away in the middle of a statement')
    else this.#end()
  }

  async #work(): Promise<void> {
    this.#isBusy = true
    for (let request = this.#requests.shift(); request !== undefined; request = this.#requests.shift()) {
      await this.#serve(request)
      if (this.#isOver || !this.host.alive) return
    }
    this.#isBusy = false
    if (this.#clientIsGone) this.#end()
    else if (this.idleMsMax !== undefined) this.#idle = this.clock.after(this.idleMsMax, () => this.#end())
  }

  async #serve(request: DatabaseRequest): Promise<void> {
    const { faults, host } = this
    const { random } = host
    if (happens(random, faults.slowChance)) await this.sleep(random.between(...faults.slowMs))
    if (happens(random, faults.loseRequestChance)) {
      this.mark('database: connection lost before the statement')
      return this.#end()
    }
    if (happens(random, faults.terminateChance)) {
      this.mark('database: session ended by an administrator')
      this.#channel.send({ kind: 'fatal', reason: 'killed' } satisfies DatabaseAnswer)
      return this.#end()
    }
    const carryOut = (): Promise<DatabaseAnswer> => this.carryOut(request)
    const answer = await (faults.intercept?.(request, this.#channel, carryOut) ?? carryOut())
    if (answer === undefined) return this.#end()
    if (happens(random, faults.loseAnswerChance)) {
      this.mark('database: answer lost after the effect')
      return this.#end()
    }
    this.#channel.send(answer)
    if (answer.kind === 'fatal') this.#end()
  }
}

/** Takes a random number only when the chance is not zero, so that disabled faults change nothing. */
function happens(random: HostProcess['random'], chance: number): boolean {
  return chance > 0 && random.chance(chance)
}

function isPong(message: unknown): message is typeof PONG {
  return (message as { kind?: unknown }).kind === 'pong'
}
