import { pointsOf } from './failpoint.ts'

const kv = pointsOf('kv', { alone: 'its data is on its own disk, and nowhere else' })
const service = pointsOf('service')
const joining = pointsOf('joining')

/** Records, messages and acknowledgements of the built-in key-value store. */
export const KV_POINTS = {
  'kv.prepared.before-write': kv(
    'PREPARE has arrived and the branch can commit, before its record is written',
    'either',
    'P4',
  ),
  'kv.prepared.durable': kv('effects and locks are on disk, before the vote is sent', 'either', 'P4'),
  'kv.refused.before-write': kv('the branch cannot commit, before that is written', 'abort', 'P4'),
  'kv.vote.before-send': kv('before the vote is sent', 'either', 'P4'),
  'kv.vote.sent': kv('the vote was sent', 'either', 'P4'),
  'kv.commit.before-write': kv('GLOBAL-COMMIT has arrived, before its record is written', 'commit', 'P1, P7'),
  'kv.commit.written': kv('the record is being written; the locks are free', 'commit', 'P1, P7'),
  'kv.commit.durable': kv('the record is on disk, before the ACK', 'commit', 'P1, P7'),
  'kv.abort.before-write': kv('GLOBAL-ABORT has arrived, before its record is written', 'abort', 'P1, P7'),
  'kv.abort.durable': kv('the record is on disk, before the ACK', 'abort', 'P1, P7'),
  'kv.unvoted.before-write': kv(
    'an unknown transaction that never voted here must end, before that is written',
    'abort',
    'P5, P7',
  ),
  'kv.unvoted.durable': kv('it is on disk that it never commits here, before that is reported', 'abort', 'P5, P7'),
  'kv.rollback.before-write': kv(
    'a branch ends before its vote; its locks are free, before that is written',
    'abort',
    'P7',
  ),
  'kv.ack.before-send': kv('before the ACK is sent', 'decided', 'P7'),
  'kv.ack.sent': kv('the ACK was sent', 'decided', 'P7'),
  'kv.one-phase.before-write': kv('a single branch may commit, before its records are written', 'abort', 'P8'),
  'kv.one-phase.durable': kv('a single branch is committed on disk, before its locks are free', 'commit', 'P8'),
  'kv.checkpoint.before': kv('before a checkpoint begins', 'unharmed', 'P4'),
  'kv.checkpoint.noted': kv(
    'its head and the branches in doubt are in the log, before the store is written',
    'unharmed',
    'P4',
  ),
  'kv.checkpoint.stored': kv('the store has the effects, before the log is shortened', 'unharmed', 'P4'),
  'kv.checkpoint.cut': kv('the log before the checkpoint is removed', 'unharmed', 'P4'),
  'kv.forgotten.before-write': kv('before old outcomes are forgotten', 'unharmed', 'P5'),
  'kv.forgotten.durable': kv('it is on disk that old outcomes are forgotten', 'unharmed', 'P5'),
  'kv.start.log-read': kv('at the start, the log was read, before locks are restored', 'unharmed', 'P4, P7', {
    recovery: true,
  }),
  'kv.start.locked': kv('at the start, the locks are restored, before the port opens', 'unharmed', 'P4, P7', {
    recovery: true,
  }),
} as const

/** Records, messages and acknowledgements of one instance of a service. */
export const SERVICE_POINTS = {
  'service.joined.before-write': service('a call brought a ticket, before that is written', 'abort', 'P4, P7'),
  'service.joined.durable': service(
    'it is on disk that this instance holds the branch, before its work',
    'abort',
    'P4, P7',
  ),
  'service.refused.before-write': service(
    'the work of a call has failed, before it is written that the branch can only abort',
    'abort',
    'P4, P7',
  ),
  'service.refused.durable': service('that is on disk, before the caller gets the error', 'abort', 'P4, P7'),
  'service.prepare.before-call': service('PREPARE has arrived, before the service is asked', 'either', 'P4'),
  'service.prepare.called': service('the service has answered, before its vote is written', 'either', 'P4'),
  'service.vote.durable': service('the vote is on disk, before it is sent', 'either', 'P4'),
  'service.vote.sent': service('the vote was sent', 'either', 'P4'),
  'service.outcome.before-call': service(
    'the decision has arrived, before the service carries it out',
    'decided',
    'P1, P7',
  ),
  'service.outcome.called': service('the service has carried it out, before that is written', 'decided', 'P1, P7'),
  'service.ended.durable': service('it is on disk that the branch has ended, before the ACK', 'decided', 'P1, P7'),
  'service.ack.sent': service('the ACK was sent', 'decided', 'P7'),
  'service.inquiry.before-send': service('in doubt, before the coordinators are asked', 'either', 'P6'),
  'service.inquiry.answered': service('the coordinators have answered, before that is carried out', 'either', 'P6'),
  'service.start.journal-read': service(
    'at the start, the journal was read, before anything is done',
    'unharmed',
    'P4',
    {
      recovery: true,
    },
  ),
} as const

/**
 * Messages of a service that joined its caller's transaction. It writes nothing: its records are those of its
 * databases.
 */
export const JOINING_POINTS = {
  'joining.prepare.before': joining('the handler has succeeded, before its branches prepare', 'abort', 'P4, P7'),
  'joining.prepare.voted': joining('its branches are prepared, before the response is sent', 'abort', 'P4, P7'),
} as const
