import type { KvStore } from '../../databases/kv/index.ts'
import type { ParticipantSeams } from '../seams.ts'

/** See ParticipantSeams. @internal */
export interface KeyValueSeams extends ParticipantSeams {
  /** Replaces LMDB as the store of committed data. */
  readonly openStore?: (directory: string) => Promise<KvStore>
  /** Size of the log's files. */
  readonly segmentBytesMax?: number
}
