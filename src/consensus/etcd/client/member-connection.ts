import type { Clock, Timer } from '../../../base/index.ts'
import type { TlsOptions } from '../../../protocol/wire/index.ts'
import { type AdaptiveTimeout, TIMEOUT_MS_MAX } from './adaptive-timeout.ts'
import { type CallKind, GrpcConnection, type GrpcStreamHandlers, type ResponseStream } from './grpc-connection.ts'
import { GrpcError, GrpcStatus } from './grpc-error.ts'

export interface GrpcCallOptions {
  readonly kind?: CallKind
  /** A fixed timeout. Such a call neither uses nor changes the adaptive one. */
  readonly timeoutMs?: number | undefined
  /** Receives the answer, also after the call has failed. */
  readonly onAnswer?: (answer: Buffer) => void
}

/**
 * A connection that is abandoned at the first fault of its member, or at the first timeout. All callers then get that
 * error at once, so that they can try another member.
 *
 * The calls themselves stay open, because only a late answer distinguishes a slow etcd from a silent member. The
 * connection closes after the last of them.
 */
export class MemberConnection {
  readonly #connection: GrpcConnection
  readonly #clock: Clock
  readonly #timeout: AdaptiveTimeout
  /** For each open call or stream, the function that reports an error to its caller. */
  readonly #callers = new Set<(error: GrpcError) => void>()
  #openCalls = 0
  #isAbandoned = false

  constructor(endpoint: string, tls: TlsOptions | undefined, clock: Clock, timeout: AdaptiveTimeout) {
    this.#connection = new GrpcConnection(endpoint, tls, clock)
    this.#clock = clock
    this.#timeout = timeout
  }

  /** Whether it accepts new calls. */
  get isUsable(): boolean {
    return this.isOpen && !this.#isAbandoned
  }

  get isOpen(): boolean {
    return this.#connection.isUsable
  }

  /** @throws GrpcError */
  call(path: string, request: Buffer, { kind, timeoutMs, onAnswer }: GrpcCallOptions): Promise<Buffer> {
    const { promise, resolve, reject } = Promise.withResolvers<Buffer>()
    const sentAtMs = this.#clock.monotonicMs()
    const stopTimer = timeoutMs === undefined ? this.#startTimer() : undefined
    this.#callers.add(reject)
    this.#openCalls++
    void this.#connection
      .call(path, request, timeoutMs ?? TIMEOUT_MS_MAX, kind)
      .then((answer) => {
        if (timeoutMs === undefined) this.#timeout.record(this.#clock.monotonicMs() - sentAtMs)
        onAnswer?.(answer)
        resolve(answer)
      })
      .catch((error: Error) => {
        reject(error)
        if (error instanceof GrpcError && error.isMemberFault) this.#abandon(error)
      })
      .finally(() => {
        stopTimer?.()
        this.#callers.delete(reject)
        if (--this.#openCalls === 0 && this.#isAbandoned) this.close()
      })
    return promise
  }

  stream(path: string, request: Buffer, { onMessage, onEnd }: GrpcStreamHandlers): ResponseStream {
    const close = (): void => {
      this.#callers.delete(end)
      stream.close()
    }
    const end = (error: GrpcError): void => {
      close()
      onEnd(error)
    }
    const stream = this.#connection.stream(path, request, { onMessage, onEnd: end })
    this.#callers.add(end)
    return { ...stream, close }
  }

  close(): void {
    this.#connection.close()
  }

  /** Abandons the connection after the adaptive timeout, which may grow meanwhile. @returns a function that stops it */
  #startTimer(): () => void {
    let timer: Timer
    const wait = (waitedMs: number): void => {
      const { ms } = this.#timeout
      if (ms > waitedMs) timer = this.#clock.after(ms - waitedMs, () => wait(ms))
      else {
        const message = `etcd at ${this.#connection.endpoint}: no answer within ${Math.round(waitedMs)} ms`
        this.#abandon(new GrpcError(GrpcStatus.deadlineExceeded, message))
      }
    }
    wait(0)
    return () => this.#clock.cancel(timer)
  }

  #abandon(error: GrpcError): void {
    this.#isAbandoned = true
    for (const fail of this.#callers) fail(error)
    this.#callers.clear()
  }
}
