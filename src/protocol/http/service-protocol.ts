import * as z from 'zod'
import {
  BRANCH_NUMBERS,
  CLUSTER_ID_PATTERN,
  GID_PREFIX,
  PARTICIPANT_NAME_PATTERN,
  TXID_PATTERN,
} from '../../base/index.ts'
import { SERVICE_ASKED_MAX } from '../index.ts'

/** The paths below a service's URL. An incompatible change needs a new version prefix. */
export const SERVICE_PATHS = {
  prepare: '/v1/prepare',
  commit: '/v1/commit',
  abort: '/v1/abort',
  inDoubt: '/v1/in-doubt',
  ended: '/v1/ended',
} as const

/** What a coordinator asks for. */
export type ServiceOperation = keyof typeof SERVICE_PATHS

/** The size limits of a request or response body, and of a list of branches. */
export const BODY_BYTES_MAX = 16 * 1024
export const LIST_BYTES_MAX = 1024 * 1024
/**
 * Limit of the branches in one answer to `in-doubt`. Those due first are listed; the rest follow when these have ended.
 */
export const LISTED_MAX = 1_000

const unanchored = ({ source }: RegExp): string => source.slice(1, -1)
const GID_PATTERN = new RegExp(
  `^${GID_PREFIX}${unanchored(CLUSTER_ID_PATTERN)}_${unanchored(TXID_PATTERN)}_(0|[1-9][0-9]{0,9})$`,
)

const txid = z.string().regex(TXID_PATTERN, 'expected a txid').describe('The transaction: a lower-case UUIDv7.')
const branch = z
  .int()
  .min(0)
  .max(BRANCH_NUMBERS - 1)
  .describe('Which branch of the transaction: from 0 to 63, unless a service that joins has numbered it.')
const gid = z
  .string()
  .regex(GID_PATTERN, 'expected a gid')
  .describe('cdt_<cluster>_<txid>_<branch>, made of the other properties: at most 64 characters.')
const cluster = z
  .string()
  .regex(CLUSTER_ID_PATTERN, 'expected a cluster id')
  .describe('The fleet of coordinators, or the application with a deciding database, that asks.')
const participant = z
  .string()
  .regex(PARTICIPANT_NAME_PATTERN, 'expected a name')
  .describe('The name under which the coordinators know the service.')

const identity = { txid, branch, gid }
const question = { cluster, participant, ...identity }

/** PREPARE. */
export const prepareRequest = z
  .object({
    ...question,
    timeoutMs: z.int().min(0).describe('How long the transaction waits for its votes, at most. Milliseconds.'),
  })
  .meta({ description: 'Asks for the vote of one branch.' })

/** GLOBAL-COMMIT and GLOBAL-ABORT. */
export const decisionRequest = z
  .object(question)
  .meta({ description: 'Brings the decision. The coordinators repeat it until the service acknowledges it.' })

/** A vote. It repeats which branch it is for: an answer that names another one is not a vote. */
export const voteAnswer = z
  .object({
    ...identity,
    vote: z
      .enum(['commit', 'abort', 'readOnly'])
      .describe(
        'commit: a durable promise that the branch can be committed whatever happens; abort: it cannot commit, so the transaction aborts; readOnly: it changed nothing and gets no decision.',
      ),
    // Earlier releases ignored these fields, whatever their values.
    retryable: z
      .boolean()
      .optional()
      .catch(undefined)
      .describe('With abort: true if the cause is transient, so that a new attempt of the transaction may succeed.'),
    escaped: z
      .boolean()
      .optional()
      .catch(undefined)
      .describe(
        'With abort: true if a part of the work has left its local transaction and may stay. The caller then gets BRANCH_ESCAPED.',
      ),
  })
  .meta({ description: 'The vote. A repeated PREPARE gets the same vote, even after a crash.' })

/** ACK: the decision was carried out, now or before. */
export const committedAnswer = z
  .object({ ...identity, outcome: z.literal('committed') })
  .meta({ description: 'The branch is durably committed, by this request or an earlier one.' })
export const abortedAnswer = z
  .object({ ...identity, outcome: z.literal('aborted') })
  .meta({ description: 'The branch is durably rolled back, by this request or an earlier one.' })

/** The branch ended against the decision, or is lost, for example after manual intervention or a restore. */
export const contradictionAnswer = z
  .object({
    ...identity,
    code: z.literal('BRANCH_ENDED_OTHERWISE'),
    outcome: z
      .enum(['committed', 'aborted', 'unknown'])
      .describe(
        'How it ended here. unknown, to a commit only: the branch is not known, and no other instance can know it, so what was promised is lost.',
      ),
    message: z.string().optional(),
  })
  .meta({
    description:
      'The branch ended the other way before, or is lost. Coordinators record it as heuristic, show it to operators, and do not send the decision again. Give this answer only if it is certain.',
  })

/** Why nothing was done. */
export const problemAnswer = z.object({ code: z.string(), message: z.string() }).meta({
  description: 'Nothing was done, or it is not done yet. It is neither a vote nor an acknowledgement.',
})

/** One branch that has not ended. */
export const listedBranch = z
  .object({
    ...identity,
    state: z
      .enum(['joined', 'prepared', 'refused'])
      .describe(
        'joined: work was set aside, no vote was given; prepared: voted commit; refused: voted abort, and has not dropped everything yet.',
      ),
    dueInMs: z
      .int()
      .min(0)
      .describe(
        'How long the coordinators leave the branch alone. Before PREPARE: what is left of the transaction’s time, plus ten seconds, also if the branch voted with its answer to the call. After PREPARE: 0.',
      ),
    ageMs: z.number().optional().catch(undefined).describe('How long it has been prepared, if that is known.'),
  })
  .meta({ description: 'A branch that has not ended.' })

/** The answer to `in-doubt`. */
export const inDoubtAnswer = z
  .object({
    participant,
    branches: z
      .array(listedBranch)
      .max(LISTED_MAX)
      .describe('The branches that are due first, at most 1,000. The others follow when these have ended.'),
  })
  .meta({ description: 'All branches of the cluster that have not ended here.' })

/** Asked before the decisions of these branches are deleted. */
export const endedRequest = z
  .object({
    cluster,
    participant,
    gids: z.array(gid).max(SERVICE_ASKED_MAX).describe('Branches of committed transactions.'),
    forgetBeforeMs: z
      .int()
      .min(0)
      .describe('The caller has no decision left for a txid of this cluster from before this time, in ms since 1970.'),
  })
  .meta({ description: 'Asks whether committed branches have ended, so that their decisions can be deleted.' })

export const endedAnswer = z
  .object({
    participant,
    prepared: z.array(gid).describe('Those of the branches that are still prepared.'),
    lost: z.array(gid).describe('Those that are neither prepared nor committed.'),
  })
  .meta({ description: 'All other branches have committed. It must not come from a standby.' })

export type EndedRequest = z.output<typeof endedRequest>
export type EndedAnswer = z.output<typeof endedAnswer>
export type PrepareRequest = z.output<typeof prepareRequest>
export type DecisionRequest = z.output<typeof decisionRequest>
export type OpenBranchesAnswer = z.output<typeof inDoubtAnswer>
export type ListedBranch = z.output<typeof listedBranch>
