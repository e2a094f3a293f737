import { systemClock, toError } from '../../../base/index.ts'
import {
  type Connection,
  dial,
  type Endpoint,
  helloOf,
  type TlsOptions,
  tcpNetwork,
} from '../../../protocol/wire/index.ts'
import type { KvInDoubtBranch } from '../engine/in-doubt.ts'
import { type KvError, unavailable } from './errors.ts'
import { RemoteConnection } from './remote-connection.ts'

/** The status of a key-value store. */
export interface KvStatus {
  readonly name: string
  readonly cluster: string
  readonly uptimeMs: number
  readonly connections: number
  /** Open branches that have not voted. */
  readonly open: number
  /** Transactions that hold or wait for locks. */
  readonly transactions: number
  readonly log: { readonly bytesOnDisk: number; readonly spaceLow: boolean }
  readonly residentBytes: number
  /** Branches that voted commit and wait for the decision: the oldest first, at most 1,000. */
  readonly inDoubt: readonly (KvInDoubtBranch & { readonly ageMs: number })[]
  /** The number of branches in doubt. */
  readonly inDoubtCount: number
}

/** Asks a participant for its status. @throws KvError (KV_UNAVAILABLE) */
export async function askKvStatus(
  endpoint: Endpoint,
  { timeoutMs, tls }: { readonly timeoutMs: number; readonly tls?: TlsOptions | undefined },
): Promise<KvStatus> {
  const connection = await connect(endpoint, timeoutMs, tls)
  const kvConnection = new RemoteConnection('', connection)
  connection.onMessage = (message) => kvConnection.receive(message)
  connection.onClose = (reason) => kvConnection.lost(reason)
  const timer = systemClock.after(timeoutMs, () => connection.close(`it did not answer within ${timeoutMs} ms`))
  try {
    const answer = await kvConnection.call({ kind: 'status' })
    if (answer.kind !== 'text') throw new Error(`it answered "${answer.kind}"`)
    return JSON.parse(answer.text) as KvStatus
  } catch (thrown) {
    throw unreachableStore(endpoint, thrown)
  } finally {
    systemClock.cancel(timer)
    connection.close('the question is answered')
  }
}

async function connect({ host, port }: Endpoint, timeoutMs: number, tls: TlsOptions | undefined): Promise<Connection> {
  try {
    return await dial({
      network: tcpNetwork(tls),
      host,
      port,
      clock: systemClock,
      limits: { connectTimeoutMs: timeoutMs, handshakeTimeoutMs: timeoutMs },
      // An empty name matches any participant.
      hello: helloOf({ role: 'kv', name: '' }),
    })
  } catch (thrown) {
    throw unreachableStore({ host, port }, thrown)
  }
}

function unreachableStore({ host, port }: Endpoint, cause: unknown): KvError {
  return unavailable('', `${host}:${port}`, toError(cause).message, cause)
}
