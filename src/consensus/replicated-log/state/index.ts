/** Serializes and hashes the application's state. */
export { stateDigest } from './digest.ts'
export { decodeState, encodeState } from './state-codec.ts'
