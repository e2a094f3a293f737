/** Reliable messaging: a transactional outbox for senders, and a deduplicating inbox for consumers. */

export { MessageTablesError, MessageValueError } from './errors.ts'
export { Inbox, type InboxOptions, inbox } from './inbox.ts'
export type { Message, WaitingMessage } from './message.ts'
export { type ListMessagesOptions, Outbox, type OutboxCounts, outbox } from './outbox.ts'
export type { OutboxOptions } from './outbox-options.ts'
export type { Publish } from './publishing/delivery.ts'
export { type OutboxState, type OutboxStatus, outboxState, type StoredMessage, StoredOutbox } from './stored-outbox.ts'
