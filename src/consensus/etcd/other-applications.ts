import type { EtcdClient } from './client/client.ts'
import { Keys } from './keys.ts'

/** The parent of the default prefixes. Other fleets lose nothing by a compaction. */
const FLEETS = '/concordat/'
/** As the start of a range it is the lowest key, and as the end it means that there is no bound. */
const UNBOUNDED = '\0'

/**
 * Whether other applications have keys in this etcd. A compaction would discard their history too.
 *
 * @throws GrpcError, also if this user may not read beyond the log's prefix
 */
export async function hasOtherApplications(client: EtcdClient, { prefix }: Keys): Promise<boolean> {
  const own = new Keys(prefix.startsWith(FLEETS) ? FLEETS : prefix).all
  const first = { kind: 'range', limit: 1 } as const
  const { results } = await client.transact({
    success: [
      { ...first, key: UNBOUNDED, end: own.key },
      { ...first, key: own.end, end: UNBOUNDED },
    ],
  })
  return results.some(({ keyValues }) => keyValues.length > 0)
}
