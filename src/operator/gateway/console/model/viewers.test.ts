import { expect, test } from 'vitest'
import { VirtualClock } from '../../../../../lab/support/base/virtual-clock.ts'
import type { OutboxStatus } from '../../../../workflows/messages/index.ts'
import type { SagaDetails, StoredSagas } from '../../../../workflows/saga/index.ts'
import { ObservedJournal } from '../sources/observed-journal.ts'
import { SharedRead } from '../sources/shared-read.ts'
import { messagesView } from './messages.ts'
import { overviewView } from './overview.ts'
import type { TransactionSummary } from './pages.ts'
import { shownSaga } from './saga.ts'
import { sagasView } from './sagas.ts'

const ERROR = "Duplicate entry 'ann@example.com' for key 'email'"

const clock = new VirtualClock()
const head = { name: 'order', id: '1', state: 'stuck', problem: ERROR, begunMs: 0, changedMs: 0 }
const step = { step: 'account', state: 'done', refusal: ERROR }
const saga = { ...head, steps: [step], events: [], overrides: [] } as unknown as SagaDetails
const browser = { counts: async () => [], list: async () => [head] }
const stored = { browser, stranded: async () => [], assertVisible: async () => {} } as unknown as StoredSagas
const message = { id: '1', topic: 'mails', key: undefined, body: '1', headers: {}, sentAtMs: 0, txid: undefined }
const status: OutboxStatus = {
  ...{ pendingCount: 1, setAsideCount: 0, pending: [message], setAside: [] },
  publisher: { name: 'shop', isActive: true },
  lastError: { message: ERROR, attempts: 1, atMs: 0 },
  blocking: { message, behind: 0 },
}
const tables = {
  journals: [new ObservedJournal('shop', 'sagas', { scans: stored, details: stored, changes: stored }, clock)],
  outboxes: [{ database: 'shop', table: 'outbox', status: new SharedRead(clock, async () => status) }],
  decisionTables: [],
  unread: [],
}
const summary = Promise.resolve({ findings: [] } as unknown as TransactionSummary)
const everySaga = { name: undefined, state: undefined, id: undefined, after: undefined }

test.each(
  Object.entries({
    saga: (showsPayloads: boolean) => shownSaga(saga, showsPayloads),
    sagas: (showsPayloads: boolean) => sagasView(tables, [], everySaga, showsPayloads),
    messages: (showsPayloads: boolean) => messagesView(tables, [], { nowMs: 0, showsPayloads }),
    overview: (showsPayloads: boolean) => overviewView(summary, tables, 0, showsPayloads),
  }),
)('the page %s shows the application’s error messages only to operators', async (_, view) => {
  expect(JSON.stringify(await view(true))).toContain(ERROR)
  expect(JSON.stringify(await view(false))).not.toContain('ann@example.com')
})
