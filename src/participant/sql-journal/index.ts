export { JournalUnusableError } from './errors.ts'
export { mysqlJournal, postgresJournal, type SqlJournalOptions } from './open-journal.ts'
export type { ServiceJournal } from './service-journal.ts'
