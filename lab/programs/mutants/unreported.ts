// Faults after a call to a service without the middleware, whose write has committed by itself.
import { edit } from '../../sim/mutants/mutant.ts'
import { type Call, callsIn, type ServiceProgram } from '../services/program.ts'
import { hasCall, type ServiceMutant, throws } from './mutant.ts'

const JOINED = 'src/client/calls/joined-transaction.ts'
const OUTGOING = 'src/client/calls/outgoing-calls.ts'
const UNCHECKED_PAUSE = edit('src/client/transaction-runner.ts', 'tx.calls?.hasUnreportedCall === true', 'false')

const NODE = 'postgres/joined/node'
const RUN = 'postgres/joined/run'

const optionalVia =
  (via: Call['via']) =>
  (program: ServiceProgram): boolean =>
    throws(program) && hasCall((call) => call.variant !== undefined && call.isOptional && call.via === via)(program)

export const UNREPORTED_MUTANTS: readonly ServiceMutant[] = [
  {
    name: 'a retry after tx.fetch() has reached a service without the middleware',
    cell: NODE,
    hazard: 'unjoined',
    roundPrograms: 3,
    shape: hasCall(({ variant, via }) => variant !== undefined && via === 'fetch'),
    check: 'ignored-failure',
    edits: [edit(OUTGOING, 'unreported, status >= FAILED_STATUS)', 'unreported, true)')],
  },
  {
    name: 'a retry after a success without a report, when the callback then throws',
    cell: NODE,
    hazard: 'unjoined',
    roundPrograms: 6,
    shape: (program) =>
      throws(program) && hasCall(({ variant, via }) => variant !== undefined && via === 'fetch')(program),
    check: 'ignored-failure',
    edits: [edit(OUTGOING, '!this.#hasUnreportedCall || !mayRunAgain(failure)', 'true'), UNCHECKED_PAUSE],
  },
  {
    name: 'a retry although a call has succeeded without a report during the pause',
    cell: NODE,
    hazard: 'late-response',
    roundPrograms: 2,
    shape: ({ body }) => body.some(({ kind }) => kind === 'late-response'),
    check: 'ignored-failure',
    edits: [UNCHECKED_PAUSE],
  },
  {
    name: "a retry after a handler's call has succeeded without a report",
    cell: NODE,
    hazard: 'unjoined',
    roundPrograms: 6,
    shape: hasCall(({ isOptional, body }) => !isOptional && callsIn(body).some(({ variant }) => variant !== undefined)),
    check: 'ignored-failure',
    edits: [edit(JOINED, 'hasUnreportedCall ? this.txid : undefined', 'undefined')],
  },
  {
    name: 'a retry after tx.joined() has found no report in a success',
    cell: NODE,
    hazard: 'unjoined',
    roundPrograms: 3,
    shape: hasCall(({ variant, via }) => variant !== undefined && via === 'headers'),
    check: 'ignored-failure',
    edits: [
      edit(
        OUTGOING,
        'hasFailed = status === undefined ? !this.#tx.isStrict : status >= FAILED_STATUS',
        'hasFailed = true',
      ),
    ],
  },
  {
    name: 'a retry after tx.call() has succeeded without a report',
    cell: RUN,
    hazard: 'unjoined',
    roundPrograms: 3,
    check: 'ignored-failure',
    edits: [
      edit(OUTGOING, 'this.#unreported(call, what, false)', 'this.#unreported(call, what, true)'),
      edit(OUTGOING, ', own !== undefined, undefined)', ', true, undefined)'),
    ],
  },
  {
    name: 'a retry after an optional tx.fetch() has succeeded without a report, under strict',
    cell: NODE,
    hazard: 'unjoined',
    roundPrograms: 3,
    shape: optionalVia('fetch'),
    check: 'ignored-failure',
    edits: [edit(OUTGOING, '(this.#tx.isStrict || this.#open.get(call)', '(this.#open.get(call)')],
  },
  {
    name: 'a retry after tx.joined() has found no report in the success of an optional call, under strict',
    cell: NODE,
    hazard: 'unjoined',
    roundPrograms: 3,
    shape: optionalVia('headers'),
    check: 'ignored-failure',
    edits: [edit(OUTGOING, ' || (this.#tx.isStrict && this.#open.size > 0)', '')],
  },
  {
    name: 'a retry after tx.joined() has got neither a report nor a status, under strict',
    cell: NODE,
    hazard: 'unjoined',
    roundPrograms: 3,
    shape: hasCall(({ omitsStatus, isOptional }) => omitsStatus === true && !isOptional),
    check: 'ignored-failure',
    edits: [edit(OUTGOING, 'undefined ? !this.#tx.isStrict :', 'undefined ? true :')],
  },
  {
    name: 'a retry after a call behind a forwarded ticket has succeeded without a report',
    cell: NODE,
    hazard: 'forwarded-unjoined',
    roundPrograms: 3,
    isStrict: false,
    shape: throws,
    check: 'ignored-failure',
    edits: [edit(JOINED, ' || this.#forwarded.hasUnreportedCall', '')],
  },
]
