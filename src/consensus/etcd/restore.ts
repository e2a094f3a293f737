import { readSync } from 'node:fs'
import type { Clock, ClusterId } from '../../base/index.ts'
import { randomId } from '../decision-log/index.ts'
import { EtcdClient, type EtcdEndpoints } from './client/client.ts'
import { GrpcError } from './client/grpc-error.ts'
import type { EtcdTransaction, TransactionResult } from './client/messages.ts'
import { EtcdLogForeignError } from './errors.ts'
import { Keys } from './keys.ts'
import { encodeBatch, newIdentity, type SnapshotManifest } from './values.ts'

/** The number of bytes of the file that are stored under one key. */
const PIECE_BYTES = 512 * 1024
/** The timeout of each call. With etcd's default timing, a member gives up on a request after 7 s. */
const TIMEOUT_MS = 10_000

type Transact = (transaction: EtcdTransaction) => Promise<TransactionResult>

export interface RestoreIntoEtcd extends EtcdEndpoints {
  readonly prefix: string
  readonly clock: Clock
  readonly randomFill: (bytes: Uint8Array) => void
  /** The file descriptor of a verified backup. Backups have the format of snapshots. */
  readonly file: number
  readonly clusterId: ClusterId
  /** The last entry that the backup covers. */
  readonly index: number
  readonly term: number
  readonly takenAtMs: number
  /** Commands for the state machine, applied after the backup. */
  readonly payloads: readonly Uint8Array[]
}

/**
 * Creates a log in etcd from a backup. The pieces are written first. The last transaction publishes the log, unless one
 * exists already. So a crash leaves nothing that a coordinator would read.
 *
 * @throws EtcdLogForeignError when there is a log already, GrpcError
 */
export async function restoreIntoEtcd(options: RestoreIntoEtcd): Promise<void> {
  const { clock, prefix, clusterId, index, term, takenAtMs, payloads } = options
  const client = new EtcdClient(options, clock, { timeoutMs: TIMEOUT_MS })
  const transact: Transact = (transaction) => onAnyMember(client, options.endpoints.length, transaction)
  const keys = new Keys(prefix)
  try {
    const name = `restored-${randomId(options)}`
    const written = await writePieces(transact, keys, name, options.file)
    const manifest: SnapshotManifest = { name, index, term, takenAtMs, ...written }
    const head = { index: index + payloads.length, term }
    const { succeeded, results } = await transact({
      compare: [
        { key: keys.identity, target: 'createRevision', equals: 0 },
        { key: keys.head, target: 'createRevision', equals: 0 },
      ],
      success: [
        { kind: 'put', key: keys.identity, value: JSON.stringify(newIdentity(clusterId, options)) },
        { kind: 'put', key: keys.snapshot, value: JSON.stringify(manifest) },
        { kind: 'put', key: keys.batch(head.index), value: encodeBatch(index + 1, term, payloads) },
        { kind: 'put', key: keys.head, value: JSON.stringify(head) },
      ],
      failure: [{ kind: 'range', key: keys.snapshot }],
    })
    // An earlier attempt may have succeeded.
    if (succeeded || results[0]?.keyValues[0]?.value.toString() === JSON.stringify(manifest)) return
    const { key, end } = keys.pieces(name)
    await transact({ success: [{ kind: 'delete', key, end }] })
    throw new EtcdLogForeignError(
      `there is a log under ${prefix} in etcd already. Nothing was changed; choose another log.prefix, or delete those keys if no coordinator ever used them`,
    )
  } finally {
    client.close()
  }
}

/** Tries each member in turn. So `transaction` must be safe to repeat. */
async function onAnyMember(
  client: EtcdClient,
  count: number,
  transaction: EtcdTransaction,
): Promise<TransactionResult> {
  for (let attempt = 0; ; attempt++) {
    try {
      return await client.transact(transaction)
    } catch (error) {
      if (!(error instanceof GrpcError && error.isTransient) || attempt === count) throw error
    }
  }
}

async function writePieces(
  transact: Transact,
  keys: Keys,
  name: string,
  file: number,
): Promise<Pick<SnapshotManifest, 'pieces' | 'bytes'>> {
  let bytes = 0
  for (let pieces = 0; ; pieces++) {
    const piece = Buffer.alloc(PIECE_BYTES)
    const length = readSync(file, piece, 0, PIECE_BYTES, bytes)
    if (length === 0) return { pieces, bytes }
    await transact({
      success: [{ kind: 'put', key: keys.piece(name, pieces), value: piece.subarray(0, length) }],
    })
    bytes += length
  }
}
