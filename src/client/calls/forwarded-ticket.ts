import {
  type CallReport,
  type CallTicket,
  ESCAPES_HEADER,
  FAILED_STATUS,
  namesUnreportedCall,
  parseCallReport,
  parseEscapes,
  REPORT_HEADER,
  type ReportedEscape,
} from '../../protocol/index.ts'
import { type AnswerHeaders, headerIn } from './answer-headers.ts'

/**
 * The reports of other services to which a handler has sent its own ticket, as a proxy that copies headers does.
 *
 * P10: the caller reads one report, so work that it does not name would be lost from a commit. All who receive a ticket use the same
 * branch numbers, so only one of them can have branches.
 */
export class ForwardedTicket {
  readonly #ticket: CallTicket
  /** By the header's value, because a response may be noted both when it arrives and when it is sent on. */
  readonly #reports = new Map<string, CallReport>()
  readonly #escapes = new Map<string, ReportedEscape>()
  #hasUnreportedCall = false

  constructor(ticket: CallTicket) {
    this.#ticket = ticket
  }

  get escapes(): readonly ReportedEscape[] {
    return [...this.#escapes.values()]
  }

  get hasUnreportedCall(): boolean {
    return this.#hasUnreportedCall
  }

  note(headers: AnswerHeaders, status: number): void {
    const value = headerIn(headers, REPORT_HEADER) ?? ''
    const report = parseCallReport(value)
    if (report?.txid !== this.#ticket.txid || report.call !== this.#ticket.call) return
    const escapes = headerIn(headers, ESCAPES_HEADER) ?? ''
    this.#hasUnreportedCall ||= namesUnreportedCall(escapes, report.txid)
    for (const escaped of parseEscapes(escapes, report.txid))
      this.#escapes.set(`${escaped.gid} ${escaped.resource}`, escaped)
    // The handler sees an error status, and may go on without that service's work.
    if (status < FAILED_STATUS && (report.state === 'failed' || report.branches.length > 0))
      this.#reports.set(value, report)
  }

  /** @returns the report for the caller, or undefined if no report can cover all the work */
  merge(own: CallReport): CallReport | undefined {
    const [other, ...more] = this.#reports.values()
    if (other === undefined || own.state === 'failed') return own
    return more.length === 0 && own.branches.length === 0 ? other : undefined
  }
}
