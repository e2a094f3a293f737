import { ConcordatError } from '../../base/index.ts'

/** A message or an id can't be stored: it is too long, or JSON or the broker's adapter would lose a part. Nothing was written. */
export class MessageValueError extends ConcordatError {
  readonly code = 'MESSAGE_VALUE'
}

/**
 * The tables of the outbox or the inbox are missing, of another version, hidden by row-level security, or belong to
 * another application. Nothing was changed.
 */
export class MessageTablesError extends ConcordatError {
  readonly code = 'MESSAGE_TABLES'
}
