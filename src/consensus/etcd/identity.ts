import type { ClusterId } from '../../base/index.ts'
import type { EtcdClient } from './client/client.ts'
import { EtcdLogForeignError } from './errors.ts'
import type { Keys } from './keys.ts'
import { LOG_FORMAT, newIdentity, readIdentity } from './values.ts'

interface IdentityOptions {
  readonly clusterId: ClusterId
  readonly randomFill: (bytes: Uint8Array) => void
}

/**
 * Checks that the prefix belongs to this fleet, or claims it if it is unused.
 *
 * @returns the log's id
 * @throws EtcdLogForeignError, GrpcError
 */
export async function identify(client: EtcdClient, keys: Keys, options: IdentityOptions): Promise<string> {
  const { clusterId } = options
  const own = newIdentity(clusterId, options)
  const { succeeded, results } = await client.transact({
    compare: [{ key: keys.identity, target: 'createRevision', equals: 0 }],
    success: [{ kind: 'put', key: keys.identity, value: JSON.stringify(own) }],
    failure: [{ kind: 'range', key: keys.identity }],
  })
  if (succeeded) return own.storeId
  const found = readIdentity(results[0]!.keyValues[0]!.value)
  if (found.cluster !== clusterId) {
    throw new EtcdLogForeignError(
      `the keys under ${keys.prefix} in etcd belong to the cluster ${found.cluster}, and this coordinator is one of ${clusterId}. Nothing was changed; correct cluster or log.prefix`,
    )
  }
  if (found.format > LOG_FORMAT) {
    throw new EtcdLogForeignError(
      `a newer release wrote the keys under ${keys.prefix} in etcd, in format ${found.format}. Nothing was changed; start that release`,
    )
  }
  return found.storeId
}
