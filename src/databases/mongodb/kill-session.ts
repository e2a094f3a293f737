import { systemClock, waitAtMost } from '../../base/index.ts'
import { CALL_MS_MAX, detached } from '../sql/index.ts'
import { commandIn, type MongoClientShape, type MongoSessionShape } from './driver.ts'

/** After this time without an answer, the client's pool is probably full. */
const POOL_WAIT_MS = 250

/** The resolved options of a client that say how to reach its server, and that its constructor takes unchanged. */
const CONNECTION_OPTIONS =
  `replicaSet directConnection serverApi appName family lookup proxyHost proxyPort proxyUsername proxyPassword tls
  ca cert key pfx passphrase crl ciphers secureContext servername rejectUnauthorized checkServerIdentity tlsCAFile tlsCRLFile
  tlsCertificateKeyFile`.split(/\s+/)

interface ResolvedOptions extends Readonly<Record<string, unknown>> {
  readonly hosts: readonly object[]
  readonly credentials?: Readonly<
    Record<'username' | 'password' | 'source' | 'mechanism' | 'mechanismProperties', unknown>
  >
}

interface Spare {
  readonly client: MongoClientShape & { close(): Promise<void> }
  users: number
}

const spares = new WeakMap<object, Spare>()

/** Stops the running operation of a session, and aborts its transaction. Users need no privilege for their own. Never rejects. */
export async function killSession(client: MongoClientShape, session: MongoSessionShape): Promise<void> {
  // The driver reuses the ids of ended sessions unless they are dirty, and a late command must not hit another transaction.
  if (session.serverSession !== undefined) session.serverSession.isDirty = true
  const command = { killSessions: [session.id] }
  const kill = (through: MongoClientShape) => commandIn(through)('admin', command)
  const killing = detached(async () => {
    if ((await waitAtMost(systemClock, POOL_WAIT_MS, kill(client))) === undefined) await withSpare(client, kill)
  })
  await killing.catch(() => {})
}

/** Concurrent callers share one client of one connection. */
async function withSpare(client: MongoClientShape, work: (spare: MongoClientShape) => Promise<unknown>): Promise<void> {
  const spare = spares.getOrInsertComputed(client, () => ({ client: connectLike(client), users: 0 }))
  spare.users += 1
  try {
    await waitAtMost(systemClock, CALL_MS_MAX, work(spare.client))
  } finally {
    spare.users -= 1
    if (spare.users === 0 && spares.delete(client)) await spare.client.close()
  }
}

function connectLike(client: MongoClientShape): Spare['client'] {
  const { hosts, credentials, ...resolved } = client.options as unknown as ResolvedOptions
  const options = {
    ...Object.fromEntries(CONNECTION_OPTIONS.map((name) => [name, resolved[name]])),
    auth: credentials?.username ? { username: credentials.username, password: credentials.password } : undefined,
    authSource: credentials?.source,
    authMechanism: credentials?.mechanism,
    authMechanismProperties: credentials?.mechanismProperties,
    maxPoolSize: 1,
    serverSelectionTimeoutMS: CALL_MS_MAX,
  }
  const defined = Object.entries(options).filter(([, value]) => value !== undefined)
  return Reflect.construct(client.constructor, [`mongodb://${hosts.join(',')}/`, Object.fromEntries(defined)])
}
