import type { FailureReason, GrpcError } from './client/grpc-error.ts'
import type { EtcdLogOptions } from './options.ts'

type FailureReporterParts = Pick<EtcdLogOptions, 'logger' | 'prefix' | 'leaseSeconds'>

/** Logs why a coordinator cannot use etcd, with advice for the operator. */
export class FailureReporter {
  readonly #parts: FailureReporterParts
  /** The reasons that were logged since etcd last responded. */
  readonly #logged = new Set<FailureReason>()

  constructor(parts: FailureReporterParts) {
    this.#parts = parts
  }

  /** Logs each kind of failure once per outage. */
  failed(error: GrpcError): void {
    if (this.#logged.has(error.reason)) return
    this.#logged.add(error.reason)
    this.#parts.logger.warn({ err: error }, `the log can't be reached: ${error.message}${this.#adviceFor(error)}`)
  }

  answered(): void {
    if (this.#logged.size > 0) this.#parts.logger.info({}, 'etcd answers again')
    this.#logged.clear()
  }

  full(): void {
    this.#parts.logger.error(
      {},
      'etcd’s store has reached its quota, so nothing can be decided. Compact and defragment it, then disarm its alarm (docs/operating/etcd.md)',
    )
  }

  /**
   * Warns if the lease is too short for etcd's latency.
   *
   * @param slowestMs the longest recent response time
   */
  leaseLost(slowestMs: number): void {
    const { logger, leaseSeconds } = this.#parts
    if (slowestMs < (leaseSeconds * 1000) / 2) return
    logger.warn(
      { leaseSeconds },
      `the lease of ${leaseSeconds} s ended, and etcd took up to ${Math.round(slowestMs)} ms to answer. If it stays that slow, set log.leaseSeconds to at least twice that time`,
    )
  }

  #adviceFor({ reason }: GrpcError): string {
    if (reason !== 'denied' && reason !== 'noUser') return ''
    return `. The user of the certificate in log.tls needs readwrite on ${this.#parts.prefix} (docs/operating/etcd.md#privileges)`
  }
}
