/** What every folder uses: assertions, ids, the clock, binary codecs, option checks, logging and crash points. */
export { type Address, isLoopback, parseAddress } from './address.ts'
export { assert, InvariantError, unreachable } from './assert.ts'
export { packed, readAtMost } from './buffers.ts'
export { ByteReader, ByteWriter, CodecError } from './bytes.ts'
export { ChurnMap } from './churn-map.ts'
export {
  awake,
  type Clock,
  settleWithin,
  sleep,
  systemClock,
  type Timer,
  waitAtMost,
  withinTime,
} from './clock.ts'
export { ConcordatError, ConfigError, InvalidOptionsError, toError, withCauses } from './errors.ts'
export {
  type Failpoint,
  type FailpointComponent,
  REQUIRED_OUTCOMES,
  type RequiredOutcome,
} from './failpoints/failpoint.ts'
export { armFailpoints, type FailpointHit, hit, isArmed } from './failpoints/hit.ts'
export { FAILPOINT_NAMES, FAILPOINTS, type FailpointName } from './failpoints/table.ts'
export { type CallPoints, type SeamPoints, withPoints } from './failpoints/with-points.ts'
export {
  branchIdField,
  bytes,
  checked,
  clusterIdField,
  decodeField,
  encodeField,
  enumField,
  type Field,
  flag,
  inFormat,
  issuerField,
  type Layout,
  list,
  nameField,
  nodeIdField,
  optional,
  type Reading,
  record,
  text,
  txidField,
  u8,
  u16,
  u32,
  u53,
  variants,
} from './fields.ts'
export {
  BRANCH_NUMBERS,
  BRANCHES_MAX,
  type BranchId,
  type Brand,
  CLUSTER_ID_PATTERN,
  type ClusterId,
  executionIn,
  GID_PREFIX,
  type Gid,
  isExecution,
  isParticipantName,
  MalformedIdError,
  makeGid,
  makeTxid,
  type NodeId,
  PARTICIPANT_NAME_PATTERN,
  PARTICIPANT_NAME_RULE,
  parseBranchId,
  parseBranchNumber,
  parseClusterId,
  parseGid,
  parseNodeId,
  parseTxid,
  slotOf,
  TXID_PATTERN,
  type Txid,
  txidTimeMs,
  txidToBytes,
} from './ids.ts'
export { type IssuerId, issuerOf, issueTxid, needsProofOfAbort, SEQUENCE_COUNT } from './issuer.ts'
export { JSON_DEPTH_MAX, parseJson } from './json.ts'
export {
  consoleLogger,
  emitWarning,
  LOG_HOOKS,
  type Logger,
  logError,
  scrubbing,
  silentLogger,
  warn,
} from './logger.ts'
export { describeValue, toLosslessJson } from './lossless-json.ts'
export * as option from './option.ts'
export { Prng } from './prng.ts'
export { RecentMap } from './recent-map.ts'
export { resendDelayMs } from './resend-delay.ts'
export { resolveUserPath } from './resolve-user-path.ts'
export { Sampler } from './sampler.ts'
export { scrubError, scrubText } from './scrub.ts'
export { decodeText, listSome, parseNumber, printable, truncate } from './text.ts'
export { parseTraceContext, type TraceContext, traceContextField, traceIdsOf } from './trace-context.ts'
export { TrustedTime } from './trusted-time.ts'
export { type Cycle, cyclesOf, describeCycle, type WaitEdge } from './wait-cycles.ts'
export { WaitForGraph, youngestOf } from './wait-for-graph.ts'
