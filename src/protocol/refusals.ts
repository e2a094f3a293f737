import type { NodeId } from '../base/index.ts'
import type { Refusal, RefusalCode } from './requests.ts'

const MESSAGES: Record<RefusalCode, string> = {
  NOT_LEADER: 'this coordinator is not the leader, so nothing was done; repeat the request at the leader',
  OUTCOME_PENDING:
    'the leadership was lost while the request was under way, so it may still take effect; repeat it with the same txid to learn the outcome',
  OVERLOADED: 'too many transactions are under way, so nothing was done; repeat the request after a moment',
  CLIENT_OVER_QUOTA:
    'this application has too much under way at this coordinator, so nothing was done; repeat the request after a moment',
  DISK_FULL:
    'only the space reserved for decisions is left on the coordinator’s disk, so nothing was done; free space, then repeat the request',
  WRONG_CLUSTER: 'the request names another cluster, so nothing was done; check which coordinators the client talks to',
  TXN_TOO_OLD:
    'the txid is older than what the coordinators remember. An earlier request may have committed it, so check that before you begin a new transaction',
  TXN_TOO_NEW:
    'the txid is too far ahead of this coordinator’s clock, so nothing was done; correct the clocks, then begin a new transaction',
  TXN_FOREIGN:
    'the transaction was not begun against this log, which therefore does not decide it: the log was replaced, or this is another fleet with the same name. If an earlier commit request got no answer, the other log may have committed it; see concordat in-doubt',
  TXN_OTHER_BRANCHES:
    'this txid is known with other branches, so nothing was done; use a new txid for every transaction',
  TXN_VOTES_INCOMPLETE:
    'a branch came without the vote that only the client can give, so nothing was done; prepare every local branch first',
  SHUTTING_DOWN: 'this coordinator is about to stop, so nothing was done; repeat the request at another one',
  ACCESS_DENIED:
    'the caller does not have the role for it, so nothing was done; use another certificate or token, or name this one in `access`',
}

const RETRYABLE: Record<RefusalCode, boolean> = {
  NOT_LEADER: true,
  OUTCOME_PENDING: true,
  OVERLOADED: true,
  CLIENT_OVER_QUOTA: true,
  DISK_FULL: true,
  WRONG_CLUSTER: false,
  TXN_TOO_OLD: false,
  TXN_TOO_NEW: false,
  TXN_FOREIGN: false,
  TXN_OTHER_BRANCHES: false,
  TXN_VOTES_INCOMPLETE: false,
  SHUTTING_DOWN: true,
  ACCESS_DENIED: false,
}

/** A refusal with its standard message, unless `message` is more specific. */
export function refusal(code: RefusalCode, leader?: NodeId, message: string = MESSAGES[code]): Refusal {
  return { kind: 'refused', code, message, retryable: RETRYABLE[code], leader }
}

/**
 * The decision may be in a lost part of the log. To the caller this is the same as a decision that is not known yet:
 * clients of every release then leave their branches as they are and ask again.
 */
export function guardedRefusal(): Refusal {
  return refusal(
    'OUTCOME_PENDING',
    undefined,
    'the decision on this transaction may have been in a part of the log that was lost, so only an operator can decide it (see concordat guard)',
  )
}

/** The answer to the first request of an issuer, which has no log id, if the log has a claim under its id. */
export const ISSUER_TAKEN = refusal(
  'TXN_FOREIGN',
  undefined,
  'another process has drawn the same issuer id, and could make the same txid; begin a new transaction',
)
