import { CodecError, decodeField, encodeField, inFormat, record, text, u53 } from '../../../base/index.ts'
import { KvStoreFailedError } from './errors.ts'

/** The store's mark: how much of the log the store contains. */
export interface StoreMark {
  /** The log's store id. */
  readonly storeId: string
  /** The position of the checkpoint's head. The store has everything that was committed before it. */
  readonly position: number
}

/** `| format u8 = 1 | position u53 | store id of the log: length u16, text |` */
const mark = inFormat(
  1,
  record<StoreMark>((read) => ({ position: read(u53), storeId: read(text) })),
)

export function encodeStoreMark(given: StoreMark): Buffer {
  return encodeField(mark, given)
}

/** @throws KvStoreFailedError if it is malformed */
export function decodeStoreMark(bytes: Buffer): StoreMark {
  try {
    return decodeField(mark, bytes)
  } catch (error) {
    if (!(error instanceof CodecError)) throw error
    throw new KvStoreFailedError(`its mark can't be read: ${error.message}`, { cause: error })
  }
}
