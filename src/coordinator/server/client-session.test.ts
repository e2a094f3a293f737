import { expect, test } from 'vitest'
import { TXIDS } from '../../../lab/support/base/txids.ts'
import { parseBranchId, parseClusterId } from '../../base/index.ts'
import type { Connection, Message } from '../../protocol/wire/index.ts'
import type { ReplyTo } from '../commit/index.ts'
import { ClientSession, type SessionServices } from './client-session.ts'

/** A session that knows the database "flights", and what it sends. */
function connect(): { receive: (message: Message) => void; sent: Message[] } {
  const sent: Message[] = []
  const connection = { send: (message: Message) => sent.push(message) > 0 } as unknown as Connection
  const coordinator = {
    commit: (_: unknown, reply: ReplyTo) => reply({ kind: 'outcome', outcome: { kind: 'committed' } }),
  }
  const limits = { openMax: 9, branchesMax: 9, bytesMax: 9_999 }
  const access = { callerAt: () => ({}), denialOf: () => undefined }
  const participants = { hasVoted: () => false }
  const services = { access, coordinator, limits, participants, databases: ['flights'] } as unknown as SessionServices
  new ClientSession(connection, services)
  return { receive: (message) => connection.onMessage?.(message), sent }
}

test('a commit over a database that the configuration does not name is answered with a word about it, once', () => {
  const { receive, sent } = connect()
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
