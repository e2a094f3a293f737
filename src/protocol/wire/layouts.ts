import {
  branchIdField,
  bytes,
  CodecError,
  checked,
  clusterIdField,
  enumField,
  type Field,
  flag,
  issuerField,
  nodeIdField,
  optional,
  type Reading,
  record,
  text,
  traceContextField,
  txidField,
  u32,
  u53,
} from '../../base/index.ts'
import type { BlockingSession, TransactionWait, WaitingBranch, WaitingTransaction } from '../lock-waits.ts'
import type { InstallSnapshot, LogIndex, ReadKey, SnapshotPosition, Term } from '../raft-messages.ts'
import { appendEntries } from './append-entries.ts'
import {
  addedFlag,
  branchRecords,
  durationMs,
  knowledge,
  last,
  leaderHint,
  longText,
  messageText,
  ofBranches,
  upTo,
} from './fields.ts'
import { SNAPSHOT_CHUNK_BYTES_MAX } from './frame.ts'
import { hello, rejected, welcome } from './handshake-codec.ts'
import {
  type HeldBranch,
  IN_DOUBT_LISTED_MAX,
  type Message,
  RUNNING_MAX,
  UNCONFIGURED_MAX,
  WAITS_MAX,
} from './messages.ts'

const term = u53 as Field<Term>
const index = u53 as Field<LogIndex>
const readKey = u53 as Field<ReadKey>
const position = record<SnapshotPosition>((read) => ({ index: read(index), term: read(term) }))
const lastPosition = last(position)
const lastTrace = last(traceContextField)
const snapshotStatus = enumField(['receiving', 'installed', 'refused'] as const, 'snapshot status')

const optionalText = optional(text)
const optionalLeader = optional(leaderHint)
const branchIds = ofBranches(branchIdField)
const txids = upTo(RUNNING_MAX, txidField)
const names = upTo(UNCONFIGURED_MAX, text)
const vote = enumField(['commit', 'abort', 'readOnly'] as const, 'vote')
const found = enumField(['committed', 'aborted', 'none'] as const, 'found')
const decision = enumField(['commit', 'abort'] as const, 'decision')

const workingBranches = ofBranches(
  record<WaitingBranch>((read) => ({
    branch: read(branchIdField),
    participant: read(text),
    session: read(text),
    statement: read(u53),
  })),
)
const waitingTransactions = upTo(
  WAITS_MAX,
  record<WaitingTransaction>((read) => ({
    txid: read(txidField),
    isDying: read(flag),
    branches: read(workingBranches),
  })),
)
const blockers = upTo(WAITS_MAX, txidField)
const lockWaits = upTo(
  WAITS_MAX,
  record<TransactionWait>((read) => ({ txid: read(txidField), wait: read(u53), blockers: read(blockers) })),
)
const blockingSessions = upTo(
  WAITS_MAX,
  record<BlockingSession>((read) => ({ participant: read(text), session: read(text) })),
)
const optionalAge = optional(u53)
const optionalLocks = optional(
  record<NonNullable<HeldBranch['holds']>>((read) => ({ locks: read(u53), waiting: read(u53) })),
)
const heldBranches = upTo(
  IN_DOUBT_LISTED_MAX,
  record<HeldBranch>((read) => ({
    txid: read(txidField),
    branch: read(branchIdField),
    ageMs: read(optionalAge),
    holds: read(optionalLocks),
  })),
)

const lastHeldBranches = last(heldBranches)
const lastNames = last(names)

/** The first fields of every Raft message. */
const ids = (read: Reading) => ({ from: read(nodeIdField), to: read(nodeIdField), term: read(term) })
const snapshotIds = (read: Reading) => ({ ...ids(read), snapshot: read(position), snapshotId: read(u53) })

/** The body of each frame, as frame.ts draws it. */
export const LAYOUTS: { readonly [Kind in Message['kind']]: Field<Extract<Message, { readonly kind: Kind }>> } = {
  hello,
  welcome,
  rejected,
  ping: record((read) => ({ kind: 'ping', nonce: read(u32) })),
  pong: record((read) => ({ kind: 'pong', nonce: read(u32) })),

  requestVote: record((read) => ({
    kind: 'requestVote',
    ...ids(read),
    preVote: read(flag),
    lastLogIndex: read(index),
    lastLogTerm: read(term),
    leadershipTransfer: read(addedFlag),
  })),
  requestVoteResponse: record((read) => ({
    kind: 'requestVoteResponse',
    ...ids(read),
    preVote: read(flag),
    voteGranted: read(flag),
    committed: read(lastPosition),
  })),
  appendEntries,
  appendEntriesResponse: record((read) => ({
    kind: 'appendEntriesResponse',
    // Not `ids`, because this frame is on the hot path.
    from: read(nodeIdField),
    to: read(nodeIdField),
    term: read(term),
    success: read(flag),
    matchIndex: read(index),
    hintIndex: read(index),
    hintTerm: read(term),
    readRound: read(u53),
    doubtful: read(addedFlag),
  })),
  timeoutNow: record((read) => ({ kind: 'timeoutNow', ...ids(read) })),
  rest: record((read) => ({ kind: 'rest', ...ids(read) })),
  readIndex: record((read) => ({ kind: 'readIndex', ...ids(read), readKey: read(readKey) })),
  readIndexResponse: record((read) => ({
    kind: 'readIndexResponse',
    ...ids(read),
    readKey: read(readKey),
    granted: read(flag),
    index: read(index),
  })),
  // The sender computed the checksum from the bytes that it read from its disk, so the receiver checks it when it
  // stores the chunk. `data` is a view of the received bytes, like that of an entry.
  installSnapshot: checked(
    record((read) => ({
      kind: 'installSnapshot',
      ...snapshotIds(read),
      totalBytes: read(u53),
      offset: read(u53),
      checksum: read(u32),
      data: read(bytes),
    })),
    checkChunk,
  ),
  installSnapshotResponse: record((read) => ({
    kind: 'installSnapshotResponse',
    ...snapshotIds(read),
    receivedBytes: read(u53),
    status: read(snapshotStatus),
  })),

  commit: record((read) => ({
    kind: 'commit',
    requestId: read(u53),
    clusterId: read(clusterIdField),
    txid: read(txidField),
    timeoutMs: read(durationMs),
    branches: read(branchRecords),
    trace: read(lastTrace),
  })),
  abort: record((read) => ({
    kind: 'abort',
    requestId: read(u53),
    clusterId: read(clusterIdField),
    txid: read(txidField),
    participant: read(optionalText),
    branches: read(branchRecords),
  })),
  ack: record((read) => ({ kind: 'ack', txid: read(txidField), branches: read(branchIds) })),
  inquire: record((read) => ({
    kind: 'inquire',
    requestId: read(u53),
    clusterId: read(clusterIdField),
    txid: read(txidField),
    settle: read(flag),
  })),
  admin: record((read) => ({ kind: 'admin', requestId: read(u53), method: read(text), json: read(longText) })),
  vote: record((read) => ({
    kind: 'vote',
    txid: read(txidField),
    branch: read(branchIdField),
    vote: read(vote),
    evidence: read(optionalText),
  })),
  heuristic: record((read) => ({
    kind: 'heuristic',
    txid: read(txidField),
    branch: read(branchIdField),
    found: read(found),
  })),
  running: record((read) => ({ kind: 'running', txids: read(txids) })),
  claim: record((read) => ({
    kind: 'claim',
    requestId: read(u53),
    clusterId: read(clusterIdField),
    logId: read(optionalText),
    issuer: read(issuerField),
    fromMs: read(u53),
    beforeMs: read(u53),
  })),
  waiting: record((read) => ({ kind: 'waiting', transactions: read(waitingTransactions) })),
  lockWaits: record((read) => ({ kind: 'lockWaits', waits: read(lockWaits) })),
  inDoubt: record((read) => ({
    kind: 'inDoubt',
    requestId: read(u53),
    count: read(u53),
    branches: read(heldBranches),
    unvoted: read(lastHeldBranches),
  })),
  kvCall: record((read) => ({ kind: 'kvCall', requestId: read(u53), payload: read(bytes) })),

  outcome: record((read) => ({
    kind: 'outcome',
    requestId: read(u53),
    txid: read(txidField),
    outcome: read(knowledge),
    uncommitted: read(lastNames),
  })),
  refused: record((read) => ({
    kind: 'refused',
    requestId: read(u53),
    code: read(text),
    message: read(messageText),
    retryable: read(flag),
    leader: read(optionalLeader),
  })),
  adminResult: record((read) => ({ kind: 'adminResult', requestId: read(u53), json: read(longText) })),
  leader: record((read) => ({ kind: 'leader', leader: read(optionalLeader) })),
  prepare: record((read) => ({
    kind: 'prepare',
    txid: read(txidField),
    branch: read(branchIdField),
    participant: read(text),
    timeoutMs: read(durationMs),
    trace: read(lastTrace),
  })),
  decision: record((read) => ({
    kind: 'decision',
    txid: read(txidField),
    branch: read(branchIdField),
    decision: read(decision),
    trace: read(lastTrace),
  })),
  deadlock: record((read) => ({
    kind: 'deadlock',
    txid: read(txidField),
    branch: read(branchIdField),
    statement: read(u53),
    cycle: read(messageText),
  })),
  blocking: record((read) => ({ kind: 'blocking', sessions: read(blockingSessions) })),
  unconfigured: record((read) => ({ kind: 'unconfigured', databases: read(names), configured: read(names) })),
  claimed: record((read) => ({ kind: 'claimed', requestId: read(u53), logId: read(optionalText) })),
  askInDoubt: record((read) => ({ kind: 'askInDoubt', requestId: read(u53) })),
  kvAnswer: record((read) => ({ kind: 'kvAnswer', requestId: read(u53), payload: read(bytes) })),
}

function checkChunk({ offset, data, totalBytes }: InstallSnapshot): void {
  const size = data.length
  if (size > SNAPSHOT_CHUNK_BYTES_MAX) {
    throw new CodecError(`a snapshot chunk of ${size} bytes; at most ${SNAPSHOT_CHUNK_BYTES_MAX} go into one`)
  }
  if (offset + size > totalBytes) {
    throw new CodecError(`a snapshot chunk of ${size} bytes at ${offset} reaches beyond the end at ${totalBytes}`)
  }
}
