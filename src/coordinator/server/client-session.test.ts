import { expect, test } from 'vitest'
import { TXIDS } from '../../../lab/support/base/txids.ts'
import { CLUSTER, newTxid, settle, TestCoordinator } from '../../../lab/support/coordinator/coordinator.ts'
import { parseBranchId, parseClusterId } from '../../base/index.ts'
import type { Connection, Message } from '../../protocol/wire/index.ts'
import type { ReplyTo } from '../commit/index.ts'
import { ClientSession, type SessionServices } from './client-session.ts'

/** A session that knows the database "flights", and what it sends. */
function connect(coordinator: object, more: object = {}): { receive: (message: Message) => void; sent: Message[] } {
  const sent: Message[] = []
  const connection = { send: (message: Message) => sent.push(message) > 0 } as unknown as Connection
  const limits = { openMax: 9, branchesMax: 9, bytesMax: 9_999 }
  const access = { callerAt: () => ({}), denialOf: () => undefined }
  const participants = { hasVoted: () => false }
  const services = {
    access,
    coordinator,
    limits,
    participants,
    databases: ['flights'],
    hint: () => undefined,
    ...more,
  } as unknown as SessionServices
  new ClientSession(connection, services)
  return { receive: (message) => connection.onMessage?.(message), sent }
}

test('a commit over a database that the configuration does not name is answered with a word about it, once', () => {
  const { receive, sent } = connect({
    commit: (_: unknown, reply: ReplyTo) => reply({ kind: 'outcome', outcome: { kind: 'committed' } }),
  })
  const commit = (...participants: readonly string[]): void => {
    const branches = participants.map((participant, at) => {
      return { branch: parseBranchId(at), kind: 'local', participant, vote: 'commit', evidence: undefined } as const
    })
    const clusterId = parseClusterId('trips')
    receive({ kind: 'commit', requestId: 1, clusterId, txid: TXIDS[0]!, timeoutMs: 9, branches })
  }
  commit('flights')
  commit('flights', 'hotel')
  commit('hotel')
  expect(sent.map(({ kind }) => kind)).toEqual(['outcome', 'unconfigured', 'outcome', 'outcome'])
  expect(sent[1]).toEqual({ kind: 'unconfigured', databases: ['hotel'], configured: ['flights'] })
})

test.each([
  [false, 'preparing'],
  [true, 'aborted presumed'],
])(
  'after its application inquires with settle: %s, the resolver finds a running transaction %s',
  async (settles, word) => {
    const bench = await TestCoordinator.leading()
    const { receive } = connect(bench.coordinator)
    const txid = newTxid()
    receive({ kind: 'running', txids: [txid] })
    receive({ kind: 'inquire', requestId: 1, clusterId: CLUSTER, txid, settle: settles })
    const answer = bench.inquire(txid)
    await settle()
    expect(answer.word).toBe(word)
  },
)

test.each([
  ['CLIENT_OVER_QUOTA', { limits: { openMax: 0, branchesMax: 0, bytesMax: 0 } }],
  ['ACCESS_DENIED', { access: { callerAt: () => ({}), denialOf: () => ({ code: 'ACCESS_DENIED', message: '' }) } }],
])('a refusal with %s is reported to the observers', (code, services) => {
  const noted: string[] = []
  const { receive, sent } = connect({ noteRefusal: (each: string) => noted.push(each) }, services)
  receive({ kind: 'commit', requestId: 1, clusterId: CLUSTER, txid: newTxid(), timeoutMs: 9, branches: [] })
  expect([sent, noted]).toMatchObject([[{ code }], [code]])
})
