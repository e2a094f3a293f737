import { systemClock, toError } from '../../base/index.ts'
import type { EtcdMember } from '../../consensus/etcd/index.ts'
import type { ServerConfig } from '../../coordinator/config/index.ts'
import { etcdPlaceOf, etcdPrefixOf } from '../../coordinator/server/index.ts'

export type { EtcdMember }

/** Inspects every configured member of etcd. Empty when the log is not in etcd. @param timeoutMs for each call */
export async function askEtcd(
  config: Pick<ServerConfig, 'log' | 'cluster'>,
  timeoutMs: number,
): Promise<readonly EtcdMember[]> {
  const { kind, compact = true } = config.log
  if (kind !== 'etcd') return []
  const { inspectMember } = await import('../../consensus/etcd/index.ts')
  const { endpoints, tls } = etcdPlaceOf(config.log)
  const inspection = { tls, prefix: etcdPrefixOf(config), compacts: compact, clock: systemClock, timeoutMs }
  return await Promise.all(
    endpoints.map((endpoint) =>
      inspectMember(endpoint, inspection).catch((error: unknown): EtcdMember => {
        const { message } = toError(error)
        return { kind: 'failed', endpoint, status: undefined, reason: 'unavailable', message }
      }),
    ),
  )
}
