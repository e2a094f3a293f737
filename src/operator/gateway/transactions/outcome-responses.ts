import type { Txid } from '../../../base/index.ts'
import type { AbortReason, Knowledge, Outcome, Reply } from '../../../protocol/index.ts'
import { resourceOfJoined } from '../../../protocol/index.ts'
import { type Answer, json } from '../http/response.ts'

type Aborted = Extract<Outcome, { kind: 'aborted' }>

const REASONS: Readonly<Record<AbortReason, string>> = {
  votedAbort: 'voted to abort',
  deadline: 'did not vote in time',
  requested: 'the application asked for it',
  presumed: 'no commit came in time, so the coordinators took the application for dead',
  unreachable: 'could not be reached: the coordinators do not know it under this name',
}

/** 2xx to a commit means committed and nothing else, so that a client that looks at the status alone is never wrong. */
export function answerToCommit(txid: Txid, reply: Reply): Answer {
  const outcome = outcomeOf(reply)
  if (outcome?.kind === 'committed') return json(200, { txid, outcome: 'committed' })
  if (outcome?.kind === 'aborted') return json(409, { code: 'TXN_ABORTED', ...abortedBody(txid, outcome) })
  return unknown(txid, reply)
}

/** 2xx to an abort means aborted. */
export function answerToAbort(txid: Txid, reply: Reply): Answer {
  const outcome = outcomeOf(reply)
  if (outcome?.kind === 'aborted') return json(200, abortedBody(txid, outcome))
  if (outcome?.kind === 'committed') return json(409, { txid, outcome: 'committed' })
  return unknown(txid, reply)
}

/** To a question about a transaction; it has succeeded whatever the outcome is. */
export function answerToQuestion(txid: Txid, reply: Reply): Answer {
  return reply.kind === 'refused' ? unknown(txid, reply) : json(200, stateOf(txid, reply.outcome))
}

function stateOf(txid: Txid, known: Knowledge): object {
  const isDecided = known.kind === 'committed' || known.kind === 'aborted'
  const cause = known.kind === 'aborted' ? { reason: known.reason, participant: shown(known.participant) } : {}
  return { txid, outcome: isDecided ? known.kind : 'unknown', state: known.kind, ...cause }
}

function outcomeOf(reply: Reply): Outcome | undefined {
  if (reply.kind === 'refused') return undefined
  const { outcome } = reply
  return outcome.kind === 'committed' || outcome.kind === 'aborted' ? outcome : undefined
}

function abortedBody(txid: Txid, { reason, participant }: Aborted): object {
  const name = shown(participant)
  // The application's own request and a refusal would come again.
  const retryable = reason !== 'votedAbort' && reason !== 'requested'
  const isUnprepared = reason === 'votedAbort' && name !== participant
  const why = isUnprepared
    ? `its branch in ${name} is not prepared. Run the statements of "prepare" before the commit, on the connection to that database. After an earlier error in the transaction, PREPARE TRANSACTION rolls back without an error`
    : `${name === undefined ? '' : `${name} `}${REASONS[reason]}`
  const message = `the transaction was rolled back: ${why}`
  return { txid, outcome: 'aborted', reason, ...(name !== undefined && { participant: name }), retryable, message }
}

/** Committed or not: an earlier try may have been decided, whatever came of this one. */
function unknown(txid: Txid, reply: Reply): Answer {
  const { code, message, retryable } =
    reply.kind === 'refused'
      ? reply
      : { code: 'OUTCOME_PENDING', message: 'the transaction is not decided yet', retryable: true }
  const status = retryable ? 503 : 422
  return json(status, { txid, outcome: 'unknown', code, retryable, message }, retryable ? { 'retry-after': '1' } : {})
}

/** The configured name of a database that the coordinators vote for. */
function shown(participant: string | undefined): string | undefined {
  return participant === undefined ? undefined : (resourceOfJoined(participant) ?? participant)
}
