import { pointsOf } from './failpoint.ts'

const client = pointsOf('client')
const database = pointsOf('database')

/** If only the connection or the server fails, the application may still commit, or try again. */
const EITHER = { elsewhere: 'either' } as const

/** Steps of an application at the end of a transaction. */
export const CLIENT_POINTS = {
  'client.prepare.before': client('the callback has returned, before any branch is prepared', 'abort', 'P1, P7'),
  'client.prepare.voted': client('all local branches have voted, before the coordinators are asked', 'abort', 'P5, P7'),
  'client.commit.before-send': client('before the commit request is sent', 'abort', 'P5, P7'),
  'client.commit.sent': client('the commit request was sent', 'either', 'P1, P6'),
  'client.decision.heard': client('the decision has arrived, before phase two begins', 'decided', 'P6, P7'),
  'client.branch.before-settle': client('before phase two of one branch', 'decided', 'P7'),
  'client.branch.settled': client('one branch has ended as decided, before that is acknowledged', 'decided', 'P7'),
  'client.ack.before-send': client('before an ACK is sent', 'decided', 'P7'),
  'client.ack.sent': client('an ACK was sent', 'decided', 'P7'),
  'client.one-phase.before': client('a single branch, before its COMMIT', 'abort', 'P1, P8'),
  'client.one-phase.answered': client(
    'a single branch was committed, before the application gets the answer',
    'unharmed',
    'P1, P8',
  ),
  'client.rollback.before': client('before the branches of a failed transaction are rolled back', 'abort', 'P7'),
  'client.rollback.after': client('the branches of a failed transaction are rolled back', 'abort', 'P7'),
  'client.abort.before-send': client(
    'before the abort request is sent, which the coordinators record and forward to services',
    'abort',
    'P5, P7',
  ),
  'client.abort.sent': client('the abort request was sent', 'abort', 'P5, P7'),
} as const

/** Statements that end a branch in a database: the sender dies, or the connection, or the server. */
export const DATABASE_POINTS = {
  'database.prepare.before-send': database(
    'before PREPARE TRANSACTION or XA PREPARE is sent',
    'abort',
    'P1, P7',
    EITHER,
  ),
  'database.prepare.sent': database('PREPARE was sent, and is not answered', 'abort', 'P5, P7', EITHER),
  'database.prepare.answered': database('PREPARE was answered', 'abort', 'P4, P5, P7', EITHER),
  'database.commit.before-send': database('before COMMIT PREPARED or XA COMMIT is sent', 'commit', 'P1, P7'),
  'database.commit.sent': database('COMMIT PREPARED or XA COMMIT was sent, and is not answered', 'commit', 'P1, P7'),
  'database.commit.answered': database('COMMIT PREPARED or XA COMMIT was answered', 'commit', 'P1, P7'),
  'database.rollback.before-send': database('before ROLLBACK PREPARED or XA ROLLBACK is sent', 'abort', 'P1, P7'),
  'database.rollback.sent': database(
    'ROLLBACK PREPARED or XA ROLLBACK was sent, and is not answered',
    'abort',
    'P1, P7',
  ),
  'database.rollback.answered': database('ROLLBACK PREPARED or XA ROLLBACK was answered', 'abort', 'P1, P7'),
  'database.one-phase.before-send': database('a single branch, before COMMIT is sent', 'abort', 'P1, P8', EITHER),
  'database.one-phase.sent': database('a single branch, COMMIT was sent and is not answered', 'unharmed', 'P1, P8'),
  'database.one-phase.answered': database('a single branch, COMMIT was answered', 'unharmed', 'P1, P8'),
  'database.evidence.before-send': database('before a database is asked how a branch ended', 'decided', 'P1, P7'),
  'database.evidence.sent': database(
    'a database was asked how a branch ended, and has not answered',
    'decided',
    'P1, P7',
  ),
  'database.evidence.answered': database('a database has reported how a branch ended', 'decided', 'P1, P7'),
} as const
