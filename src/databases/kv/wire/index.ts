/** The requests and answers between an application and a key-value store, and their encoding. */
export { decodeAnswer, decodeRequest, encodeAnswer, encodeRequest } from './codec.ts'
export { PAGE_BYTES, VALUE_BYTES_MAX } from './limits.ts'
export { isWork, type KvAnswer, type KvOutcome, type KvRefusal, type KvRequest, type KvStatement } from './messages.ts'
