import type { Clock } from '../../base/index.ts'
import type { TlsOptions } from '../../protocol/wire/index.ts'
import { EtcdClient } from './client/client.ts'
import { type FailureReason, failedWith, GrpcError } from './client/grpc-error.ts'
import type { EtcdMemberStatus } from './client/messages.ts'
import { Keys } from './keys.ts'
import { hasOtherApplications } from './other-applications.ts'

/** The result of probing one member of etcd with a coordinator's credentials. */
export type EtcdMember = {
  readonly endpoint: string
  /** Undefined if the member did not respond, or only root may request the status, as in etcd 3.6.0 to 3.6.11. */
  readonly status: EtcdMemberStatus | undefined
} & (
  | { readonly kind: 'failed'; readonly reason: FailureReason; readonly message: string }
  | {
      readonly kind: 'working'
      /** The duration of a linearizable read. */
      readonly readMs: number
      /** The log is configured to compact, but its user lacks the privilege, or other applications use etcd. */
      readonly isCompactionDenied: boolean
    }
)

interface Inspection {
  readonly tls?: TlsOptions | undefined
  readonly prefix: string
  readonly compacts: boolean
  readonly clock: Clock
  /** The timeout of each call. */
  readonly timeoutMs: number
}

/** Checks that one member allows the operations that a coordinator needs, using requests that change nothing. */
export async function inspectMember(endpoint: string, inspection: Inspection): Promise<EtcdMember> {
  const { tls, prefix, compacts, clock, timeoutMs } = inspection
  const client = new EtcdClient({ endpoints: [endpoint], tls }, clock, { timeoutMs })
  const keys = new Keys(prefix)
  let status: EtcdMemberStatus | undefined
  try {
    status = await client.memberStatus().catch((error: unknown) => {
      if (!failedWith(error, 'denied')) throw error
      return undefined
    })
    const askedMs = clock.monotonicMs()
    await client.transact({ success: [{ kind: 'range', ...keys.all, limit: 1 }] })
    const readMs = clock.monotonicMs() - askedMs
    await client.transact({ success: [{ kind: 'delete', key: keys.unused }] })
    return { kind: 'working', endpoint, status, readMs, isCompactionDenied: compacts && (await isDenied(client, keys)) }
  } catch (error) {
    if (!(error instanceof GrpcError)) throw error
    return { kind: 'failed', endpoint, status, reason: error.reason, message: error.message }
  } finally {
    client.close()
  }
}

async function isDenied(client: EtcdClient, keys: Keys): Promise<boolean> {
  try {
    if (await hasOtherApplications(client, keys)) return true
    // etcd checks the privilege first, and then refuses to compact a revision that does not exist.
    await client.compact(Number.MAX_SAFE_INTEGER)
    return false
  } catch (error) {
    return failedWith(error, 'denied')
  }
}
