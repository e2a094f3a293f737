import type { SeamPoints } from '../base/index.ts'
import type { CoordinatorClient } from '../protocol/index.ts'
import type { Journal } from './service/journal.ts'

/** The crash points of a service's records. The callbacks of `vote` and `end` call the service's handlers. */
export const JOURNAL_POINTS: SeamPoints<Journal<unknown>> = {
  join: ({ txid }) => ({ txid, before: 'service.joined.before-write', after: 'service.joined.durable' }),
  refuse: ({ txid }) => ({ txid, before: 'service.refused.before-write', after: 'service.refused.durable' }),
  vote: ({ txid }) => ({
    txid,
    before: 'service.prepare.before-call',
    callback: () => ({ txid, after: 'service.prepare.called' }),
  }),
  end: ({ txid }) => ({
    txid,
    before: 'service.outcome.before-call',
    callback: () => ({ txid, after: 'service.outcome.called' }),
  }),
}

/** The crash points of a participant's questions to the coordinators. */
export const INQUIRY_POINTS: SeamPoints<Pick<CoordinatorClient, 'inquire'>> = {
  inquire: ({ txid }) => ({ txid, before: 'service.inquiry.before-send', after: 'service.inquiry.answered' }),
}
