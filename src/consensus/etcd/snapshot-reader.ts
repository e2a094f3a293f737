import { CodecError } from '../../base/index.ts'
import { SnapshotParser } from '../decision-log/index.ts'
import type { KeyValue } from './client/messages.ts'
import type { Keys } from './keys.ts'
import type { SnapshotManifest } from './values.ts'

/** Pieces read in one request; each has at most a few hundred KiB. */
const PAGE_KEYS = 8

/** Reads at most `limit` keys from `key` to before `end`. Every call reads the same revision of etcd. */
export type ReadPage = (key: string, end: string, limit: number) => Promise<readonly KeyValue[]>

/**
 * Reads a snapshot as it was at one revision of etcd, so it is complete even if the leader replaces it meanwhile.
 *
 * @param add receives the verified content, piece by piece
 * @throws CodecError for a damaged snapshot, GrpcError
 */
export async function readSnapshot(
  readPage: ReadPage,
  keys: Keys,
  { name, index, pieces }: SnapshotManifest,
  add: (content: Buffer) => void,
): Promise<void> {
  const parser = new SnapshotParser(add)
  const { end } = keys.pieces(name)
  for (let number = 0; number < pieces;) {
    const key = keys.piece(name, number)
    const found = await readPage(key, end, PAGE_KEYS)
    if (found.length === 0) break
    for (const { value } of found) parser.push(value)
    number += found.length
  }
  const fault = parser.end()
  if (fault !== undefined) throw new CodecError(`the snapshot at entry ${index} in etcd is unusable: ${fault.what}`)
}
