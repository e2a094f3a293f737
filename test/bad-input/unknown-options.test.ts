import pg from 'pg'
import { expect, onTestFinished, test } from 'vitest'
import { SECRET } from '../../lab/support/joined-call.ts'
import { Concordat } from '../../src/exports/concordat.ts'
import { httpParticipant } from '../../src/exports/http.ts'
import { joining } from '../../src/exports/joining.ts'
import { kv } from '../../src/exports/kv.ts'
import { inbox } from '../../src/exports/messages.ts'
import { keyValueParticipant, participant, postgresJournal } from '../../src/exports/participant.ts'
import { postgres } from '../../src/exports/postgres.ts'
import { sagas } from '../../src/exports/saga.ts'
import { testFolder } from '../support/fixtures.support.ts'

const NOWHERE = '127.0.0.1:9'
const TXID = '01890a5d-ac96-774b-bcce-b302099a8057'

const member = { coordinators: NOWHERE, cluster: 'shop' }
const service = () => ({ name: 'a', cluster: 'shop', journal: testFolder(), prepare() {}, commit() {}, abort() {} })

/** Nothing connects. */
function application() {
  const pool = new pg.Pool({ host: '127.0.0.1', port: 9 })
  const database = postgres(pool, { name: 'flights' })
  const concordat = new Concordat({ decideIn: database })
  onTestFinished(() => concordat.close())
  return { pool, database, concordat }
}

type Call = (more: object, app: ReturnType<typeof application>) => unknown

test.each<[string, readonly string[], Call]>([
  ['new Concordat', ['clusterId'], (more) => new Concordat({ ...member, ...more })],
  ['Concordat.embedded', ['clusterId', 'dataDir'], (more) => Concordat.embedded({ data: testFolder(), ...more })],
  ['outcome', ['wait'], (more, { concordat }) => concordat.outcome(TXID, more)],
  ['kv', ['clusterId'], (more) => kv({ name: 'a', address: NOWHERE, ...more })],
  [
    'joining',
    ['clusterId'],
    (more, { database }) => joining({ ...member, secret: SECRET, resources: [database], ...more }),
  ],
  ['participant', ['clusterId'], (more) => participant({ ...service(), ...member, ...more })],
  ['httpParticipant', ['clusterId'], (more) => httpParticipant({ ...service(), credentials: 'none', ...more })],
  [
    'keyValueParticipant',
    ['clusterId'],
    (more) => keyValueParticipant({ name: 'a', ...member, data: testFolder(), ...more }),
  ],
  ['postgresJournal', ['localMs', 'rememberMs'], (more, { pool }) => postgresJournal(pool, more)],
  [
    'sagas',
    ['journal', 'retentionMs'],
    (more, { concordat, database }) => sagas(concordat, { name: 'test', database, ...more }),
  ],
  ['inbox', ['retentionMs'], (more, { concordat, database }) => inbox(concordat, { database, name: 'a', ...more })],
])('%s() refuses the unknown options %j', async (_, keys, call) => {
  for (const key of keys) {
    await expect(Promise.try(call, { [key]: 1 }, application())).rejects.toThrow(
      new RegExp(`option ${key} .*it is unknown`),
    )
  }
})
