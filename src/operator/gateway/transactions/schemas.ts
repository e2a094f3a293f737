import * as z from 'zod'
import { BRANCH_NUMBERS, BRANCHES_MAX, PARTICIPANT_NAME_PATTERN, parseTxid, TXID_PATTERN } from '../../../base/index.ts'

/** The coordinators may forget a transaction a minute after it began, so none may take longer. */
const TIMEOUT_MS_MAX = 60_000
const TIMEOUT_MS = 30_000
/** The maximum wait of a GET. Proxies close idle requests after a minute. */
const WAIT_MS_MAX = 30_000

const WAIT_RULE = `waitMs: expected a number from 0 to ${WAIT_MS_MAX}`
export const waitMsSchema = z.coerce
  .number(WAIT_RULE)
  .min(0, WAIT_RULE)
  .max(WAIT_MS_MAX, WAIT_RULE)
  .meta({ description: 'How long to wait for a decision, in milliseconds.', type: 'integer', default: 0 })

export const branchNumberSchema = z.coerce
  .number()
  .int()
  .min(0)
  .max(BRANCH_NUMBERS - 1)

export const txidSchema = z
  .string()
  .regex(TXID_PATTERN, 'expected a txid, as POST /v1/transactions returns it')
  .meta({ format: 'uuid' })
  .transform(parseTxid)

const participant = z
  .string()
  .regex(PARTICIPANT_NAME_PATTERN, 'expected a name')
  .describe('A database of `resources`, or a service of `participants`, as the coordinators’ configuration names it.')

export const beginRequest = z
  .object({
    participants: z
      .array(participant)
      .min(1)
      .max(BRANCHES_MAX)
      .describe('One branch is made for each, in this order. A name may occur twice.'),
    timeoutMs: z
      .int()
      .min(1)
      .max(TIMEOUT_MS_MAX)
      .default(TIMEOUT_MS)
      .describe(
        'How long the coordinators leave prepared branches alone while they wait for the commit. Afterwards they roll them back.',
      ),
  })
  .meta({ description: 'Who takes part.' })

const branch = z.object({
  branch: z
    .int()
    .min(0)
    .max(BRANCHES_MAX - 1),
  participant,
})

export const branchesRequest = z
  .object({
    branches: z
      .array(branch)
      .min(1)
      .max(BRANCHES_MAX)
      .describe('As the begin returned them. Each number may occur only once.'),
  })
  .meta({ description: 'The transaction’s branches. Other keys in them are ignored.' })

const txidText = z.string().regex(TXID_PATTERN).describe('The transaction’s id. It makes every request repeatable.')

const begunBranch = z.object({
  ...branch.shape,
  begin: z.array(z.string()).optional().describe('A database: the statements that begin the branch.'),
  prepare: z
    .array(z.string())
    .optional()
    .describe('A database: the statements that prepare the branch, on the same connection. Then send the commit.'),
  ticket: z.string().optional().describe('A service: the value of the header `concordat-tx` of calls to it.'),
})

export const begunResponse = z
  .object({ txid: txidText, branches: z.array(begunBranch) })
  .meta({ description: 'A transaction that has begun, and is not decided yet.' })

const committed = z.literal('committed')
const aborted = z.literal('aborted')
const ESCAPED = "BRANCH_ESCAPED: a part of the participant's work may have stayed despite the abort."
const reason = z.enum(['votedAbort', 'deadline', 'requested', 'presumed', 'unreachable'])

export const committedResponse = z
  .object({ txid: txidText, outcome: committed })
  .meta({ description: 'Committed. The decision is durable.' })

export const abortedResponse = z
  .object({
    txid: txidText,
    outcome: aborted,
    code: z.enum(['TXN_ABORTED', 'BRANCH_ESCAPED']).optional().describe(ESCAPED),
    reason,
    participant: z.string().optional().describe('The participant that caused it, if one did.'),
    retryable: z.boolean().describe('Whether the same work in a new transaction may succeed.'),
    message: z.string(),
  })
  .meta({ description: 'Rolled back, for good.' })

export const unknownResponse = z
  .object({
    txid: txidText,
    outcome: z.literal('unknown'),
    code: z.string(),
    retryable: z.boolean().describe('Repeat the same request. It has the same effect once.'),
    message: z.string(),
  })
  .meta({
    description:
      'Committed or aborted: no coordinator could tell. Leave the branches alone, and ask again if retryable is true.',
  })

export const stateResponse = z
  .object({
    txid: txidText,
    outcome: z.enum(['committed', 'aborted', 'unknown']),
    state: z
      .enum(['committed', 'aborted', 'preparing', 'unknown', 'forgotten'])
      .describe(
        'preparing: not decided yet; unknown: no record, which does not prove an abort; forgotten: it ended too long ago.',
      ),
    code: z.literal('BRANCH_ESCAPED').optional().describe(ESCAPED),
    reason: reason.optional(),
    participant: z.string().optional(),
  })
  .meta({ description: 'What the coordinators know of a transaction.' })

/**
 * Control characters would reach other operators' terminals. Without `\p`, which the patterns of some languages lack.
 */
const CONTROL = String.raw`\x00-\x1f\x7f-\x9f`
const ONE_LINE = new RegExp(String.raw`^\s*[^\s${CONTROL}]([^${CONTROL}]*[^\s${CONTROL}])?\s*$`)

export const why = z
  .string()
  .trim()
  .min(1, 'say why')
  .max(500)
  .regex(ONE_LINE, 'control characters are not allowed')
  .describe('Kept in the coordinators’ log, with your name.')

export const settleRequest = z
  .strictObject({
    action: z.enum(['commit', 'abort']),
    mean: z
      .enum(['asDecided', 'againstDecision', 'withoutDecision'])
      .default('asDecided')
      .describe('Allows an override against the transaction’s decision, or without one.'),
    reason: why,
  })
  .meta({ description: 'How to end a branch.' })

export const acknowledgeRequest = z
  .strictObject({ reason: why })
  .meta({ description: 'The operator has dealt with branches that did not end as decided.' })

export const doneResponse = z.object({ message: z.string() }).meta({ description: 'The override was applied.' })

export const problemSchema = z
  .object({ code: z.string(), message: z.string(), retryable: z.boolean() })
  .meta({ description: 'The request was not completed. With status 202 or 5xx, it may still take effect.' })
