export { digestOf } from './digest.ts'
export { decodeState, encodeState } from './state-codec.ts'
