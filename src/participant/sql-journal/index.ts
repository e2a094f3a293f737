/** A service's journal in its own PostgreSQL or MySQL database. */
export { JournalUnusableError, mysqlJournal, postgresJournal, type SqlJournalOptions } from './open-journal.ts'
export type { ServiceJournal } from './service-journal.ts'
