import type { Txid } from '../../../base/index.ts'
import type { AbortReason, Knowledge, Outcome, Reply } from '../../../protocol/index.ts'
import { refusal, resourceOfJoined, withoutEscapeMark } from '../../../protocol/index.ts'
import { type GatewayResponse, json } from '../http/response.ts'

type Aborted = Extract<Outcome, { kind: 'aborted' }>

interface Cause {
  readonly reason: AbortReason
  readonly participant?: string
  readonly code?: 'BRANCH_ESCAPED'
}

const REASONS: Readonly<Record<AbortReason, string>> = {
  votedAbort: 'voted to abort',
  deadline: 'did not vote in time',
  requested: 'the application asked for it',
  presumed: 'no commit came in time, so the coordinators presumed that the application had failed',
  unreachable: 'had a transient failure, or the coordinators do not know it under this name',
}

/** For a commit, 2xx always means committed, so a client that checks only the status is never wrong. */
export function commitResponse(txid: Txid, reply: Reply): GatewayResponse {
  const outcome = outcomeOf(reply)
  if (outcome?.kind === 'committed') return json(200, { txid, outcome: 'committed' })
  if (outcome?.kind === 'aborted') return json(409, { code: 'TXN_ABORTED', ...abortedBody(txid, outcome) })
  return unknown(txid, reply)
}

/** For an abort, 2xx always means aborted. */
export function abortResponse(txid: Txid, reply: Reply): GatewayResponse {
  const outcome = outcomeOf(reply)
  if (outcome?.kind === 'aborted') return json(200, abortedBody(txid, outcome))
  if (outcome?.kind === 'committed') return json(409, { txid, outcome: 'committed' })
  return unknown(txid, reply)
}

/** An inquiry succeeds regardless of the outcome. */
export function inquiryResponse(txid: Txid, reply: Reply): GatewayResponse {
  return reply.kind === 'refused' ? unknown(txid, reply) : json(200, stateOf(txid, reply.outcome))
}

function stateOf(txid: Txid, known: Knowledge): object {
  const isDecided = known.kind === 'committed' || known.kind === 'aborted'
  const cause = known.kind === 'aborted' ? causeOf(known) : {}
  return { txid, outcome: isDecided ? known.kind : 'unknown', state: known.kind, ...cause }
}

function outcomeOf(reply: Reply): Outcome | undefined {
  if (reply.kind === 'refused') return undefined
  const { outcome } = reply
  return outcome.kind === 'committed' || outcome.kind === 'aborted' ? outcome : undefined
}

function causeOf({ reason, participant }: Aborted): Cause {
  if (participant === undefined) return { reason }
  const plain = withoutEscapeMark(participant)
  // A database that the coordinators vote for appears under its configured name.
  return {
    reason,
    participant: resourceOfJoined(plain) ?? plain,
    ...(plain !== participant && { code: 'BRANCH_ESCAPED' }),
  }
}

function abortedBody(txid: Txid, outcome: Aborted): object {
  const { reason, participant } = outcome
  const cause = causeOf(outcome)
  const name = cause.participant
  // A requested abort or a vote to abort would recur on a retry.
  const retryable = reason !== 'votedAbort' && reason !== 'requested'
  const isUnprepared = reason === 'votedAbort' && name !== participant
  const why = isUnprepared
    ? `its branch in ${name} is not prepared. Run the statements of "prepare" before the commit, on the connection to that database. After an earlier error in the transaction, PREPARE TRANSACTION rolls back without an error. In MySQL and MariaDB, innodb_flush_log_at_trx_commit must be 1`
    : `${name === undefined ? '' : `${name} `}${REASONS[reason]}`
  const message =
    cause.code === undefined
      ? `the transaction was rolled back: ${why}`
      : `the transaction was aborted, but a part of its work in ${name} may have stayed; check the data there`
  return { txid, outcome: 'aborted', ...cause, retryable, message }
}

/** The outcome is unknown: an earlier attempt may have been decided, whatever happened to this one. */
function unknown(txid: Txid, reply: Reply): GatewayResponse {
  if (reply.kind === 'outcome' && reply.outcome.kind === 'forgotten') return unknown(txid, refusal('TXN_TOO_OLD'))
  const { code, message, retryable } =
    reply.kind === 'refused'
      ? reply
      : { code: 'OUTCOME_PENDING', message: 'the transaction is not decided yet', retryable: true }
  const status = retryable ? 503 : 422
  return json(status, { txid, outcome: 'unknown', code, retryable, message }, retryable ? { 'retry-after': '1' } : {})
}
