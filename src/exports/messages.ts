/**
 * `concordat/messages`: messages that leave if their transaction commits, and work that is done once for each message.
 */
export {
  type Inbox,
  type InboxOptions,
  inbox,
  type ListMessagesOptions,
  type Message,
  MessageTablesError,
  MessageValueError,
  type Outbox,
  type OutboxCounts,
  type OutboxOptions,
  outbox,
  type Publish,
  type WaitingMessage,
} from '../workflows/messages/index.ts'
