import { expect, test } from 'vitest'
import { TXIDS } from '../../../lab/support/base/txids.ts'
import { parseBranchId } from '../../base/index.ts'
import type { Connection, Message } from '../../protocol/wire/index.ts'
import { Authorizer } from '../access/authorization.ts'
import { ClientSession, type SessionServices } from './client-session.ts'
import { type ParticipantServices, ParticipantSession } from './participant-session.ts'
import { ConnectedOwners } from './session-owners.ts'

/** The other end of a connection. */
class Remote {
  readonly got: string[] = []
  isClosed = false
  readonly connection: Connection

  constructor(name: string) {
    const send = ({ kind }: Message): boolean => this.got.push(kind) > 0
    const close = (): void => {
      this.isClosed = true
    }
    this.connection = { remote: { name }, isOpen: true, bytesQueued: 0, send, close } as unknown as Connection
  }
}

const BLOCKING = [{ participant: 'stock', session: '7' }]
const VERDICT = { txid: TXIDS[0]!, branch: parseBranchId(0), statement: 1, cycle: 'c' }

function connect() {
  const [shop, service, joined] = [new Remote('shop'), new Remote('payments'), new Remote('joined.0123456789ab.stock')]
  const applications = [shop].map(
    ({ connection }) => new ClientSession(connection, { access: new Authorizer({}) } as SessionServices),
  )
  const participants = [service, joined].map(
    ({ connection }) => new ParticipantSession(connection, {} as ParticipantServices),
  )
  return { shop, service, joined, applications, participants }
}

test('applications and joined services are asked, and no other participants', () => {
  const { shop, service, joined, applications, participants } = connect()
  new ConnectedOwners([...applications, ...participants]).ask(BLOCKING)
  expect([shop.got, service.got, joined.got]).toEqual([['blocking'], [], ['blocking']])
})

test('transactions are spread when a service joins, and their applications alone end them', () => {
  const { shop, joined, applications, participants } = connect()
  expect(new ConnectedOwners([...applications, participants[0]!]).hasJoinedServices).toBe(false)
  const owners = new ConnectedOwners([...applications, ...participants])
  expect(owners.hasJoinedServices).toBe(true)
  expect(owners.abortVictim(VERDICT)).toBe(true)
  expect([shop.got, joined.got]).toEqual([['deadlock'], []])
  expect(new ConnectedOwners(participants).abortVictim(VERDICT)).toBe(false)
})
