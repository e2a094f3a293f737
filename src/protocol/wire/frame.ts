/**
 * A frame is `u32 length | u8 kind | body`. `length` counts the kind byte and the body, so the whole frame is
 * `length + 4` bytes. All numbers are big-endian.
 *
 *      0        4      5
 *      +--------+------+----------------- … -+
 *      | length | kind | body                |
 *      +--------+------+----------------- … -+
 *
 * A kind's high four bits are its group, which determines the roles that may send it. So a forbidden frame is refused
 * before its body is read. The dialer sends group 2 and the listener group 3. Peers may send all groups.
 *
 * These are the bodies, which layouts.ts encodes. Each line ends with the version that added the frame, unless that is 1.0.
 *
 *     0x01 hello                    magic, version, word(peer, client, participant, kv), cluster?, identity?, text name, run?⁺, text token?⁺
 *     0x02 welcome                  magic, version, cluster, identity, leader?, run?⁺
 *     0x03 rejected                 magic, text code, text message
 *     0x04 ping                     u32 nonce
 *     0x05 pong                     u32 nonce
 *
 *     0x10 requestVote              ids, flag preVote, u53 lastLogIndex, u53 lastLogTerm, flag⁺ leadershipTransfer
 *     0x11 requestVoteResponse      ids, flag preVote, flag voteGranted, position⁺ committed
 *     0x12 appendEntries            ids, u53 prevLogIndex, u53 prevLogTerm, u53 leaderCommit, u53 readRound, u32 count, entry × count
 *     0x13 appendEntriesResponse    ids, flag success, u53 matchIndex, u53 hintIndex, u53 hintTerm, u53 readRound, flag⁺ doubtful
 *     0x14 timeoutNow               ids (1.1)
 *     0x15 readIndex                ids, u53 readKey (1.1)
 *     0x16 readIndexResponse        ids, u53 readKey, flag granted, u53 index (1.1)
 *     0x17 installSnapshot          ids, position, u53 snapshotId, u53 totalBytes, u53 offset, u32 checksum, bytes data (1.1)
 *     0x18 installSnapshotResponse  ids, position, u53 snapshotId, u53 receivedBytes, word(receiving, installed, refused) (1.1)
 *     0x19 rest                     ids (1.4)
 *
 *     0x20 commit                   u53 requestId, cluster, txid, u53 timeoutMs, record[], trace⁺
 *     0x21 abort                    u53 requestId, cluster, txid, text participant?, record[]
 *     0x22 ack                      txid, branch[]
 *     0x23 inquire                  u53 requestId, cluster, txid, flag settle
 *     0x24 admin                    u53 requestId, text method, bytes json
 *     0x25 vote                     txid, branch, word(commit, abort, readOnly), text evidence?
 *     0x26 kvCall                   u53 requestId, bytes payload
 *     0x27 waiting                  (txid, flag isDying, (branch, text participant, text session, u53 statement)[]){} (1.2)
 *     0x28 lockWaits                (txid, u53 wait, txid{} blockers){} (1.2)
 *     0x29 heuristic                txid, branch, word(committed, aborted, none) (1.2)
 *     0x2a inDoubt                  u53 requestId, u53 count, held{} voted, held{}⁺ unvoted (1.2)
 *     0x2b running                  txid{} (1.3)
 *     0x2c claim                    u53 requestId, cluster, text logId?, u32 issuer, u53 fromMs, u53 beforeMs (1.5)
 *
 *     0x30 outcome                  u53 requestId, txid, knowledge, text{}⁺ uncommitted
 *     0x31 refused                  u53 requestId, text code, text message, flag retryable, leader?
 *     0x32 adminResult              u53 requestId, bytes json
 *     0x33 leader                   leader?
 *     0x34 prepare                  txid, branch, text participant, u53 timeoutMs, trace⁺
 *     0x35 decision                 txid, branch, word(commit, abort), trace⁺
 *     0x36 kvAnswer                 u53 requestId, bytes payload
 *     0x37 deadlock                 txid, branch, u53 statement, text cycle (1.2)
 *     0x38 blocking                 (text participant, text session){} (1.2)
 *     0x39 askInDoubt               u53 requestId (1.2)
 *     0x3a unconfigured             text{} databases, text{} configured (1.3)
 *     0x3b claimed                  u53 requestId, text logId? (1.5)
 *
 *     u53        8 bytes, below 2^53           flag     u8, 0 or 1                 word(a, b)  u8: the index in the list
 *     text       u16 size, UTF-8               bytes    u32 size, content          x?          a flag, and x if it is 1
 *     x[]        u8 count, at most 64 of x     x{}      u16 count, each x          x⁺          added later (compatibility.ts), and may be absent
 *     magic      u32 MAGIC                     version  u16 major, u16 minor       txid        the 16 bytes of a UUIDv7
 *     cluster    text                          node     u16, from 1                branch      u8, 0 to 63
 *     ids        node from, node to, u53 term  leader   node, text address         position    u53 index, u53 term
 *     identity   node, text storeId, u53 durableIndex
 *     run        u53 incarnation, flag doubtful; only with an identity
 *     entry      u53 term, word(no-op, command, configuration), bytes data
 *     record     branch, word(local, service, kv), text participant, word(none, commit, readOnly), text evidence?
 *     held       txid, branch, u53 ageMs?, (u53 locks, u53 waiting)?
 *     trace      16 bytes trace id, 8 bytes span id, u8 flags, text tracestate⁺
 *     knowledge  word(committed, aborted, preparing, unknown, forgotten); after `aborted`:
 *                word(votedAbort, deadline, requested, presumed, unreachable), text participant?
 *
 * Rule: a body must be exactly as long as its fields, or the receiver closes the connection. Only the three frames of the handshake may be longer.
 */
export const FrameKind = {
  hello: 0x01,
  welcome: 0x02,
  rejected: 0x03,
  ping: 0x04,
  pong: 0x05,
  requestVote: 0x10,
  requestVoteResponse: 0x11,
  appendEntries: 0x12,
  appendEntriesResponse: 0x13,
  timeoutNow: 0x14,
  readIndex: 0x15,
  readIndexResponse: 0x16,
  installSnapshot: 0x17,
  installSnapshotResponse: 0x18,
  rest: 0x19,
  commit: 0x20,
  abort: 0x21,
  ack: 0x22,
  inquire: 0x23,
  admin: 0x24,
  vote: 0x25,
  kvCall: 0x26,
  waiting: 0x27,
  lockWaits: 0x28,
  heuristic: 0x29,
  inDoubt: 0x2a,
  running: 0x2b,
  claim: 0x2c,
  outcome: 0x30,
  refused: 0x31,
  adminResult: 0x32,
  leader: 0x33,
  prepare: 0x34,
  decision: 0x35,
  kvAnswer: 0x36,
  deadlock: 0x37,
  blocking: 0x38,
  askInDoubt: 0x39,
  unconfigured: 0x3a,
  claimed: 0x3b,
} as const
export type FrameKind = (typeof FrameKind)[keyof typeof FrameKind]

/** The groups of kinds, one bit each: `1 << (kind >> 4)`. */
export const KindGroup = { control: 1 << 0, raft: 1 << 1, client: 1 << 2, server: 1 << 3 } as const

/** Bytes before a frame's body: length and kind. */
export const FRAME_HEADER_BYTES = 5

/** The limit of a body: 4 MiB. A longer frame is refused before memory is allocated for it. */
export const FRAME_BODY_BYTES_MAX = 4 * 1024 * 1024

/**
 * The limit of `data` in an installSnapshot, because other messages to the same node, above all heartbeats, must wait
 * until it is sent.
 */
export const SNAPSHOT_CHUNK_BYTES_MAX = 1024 * 1024

/** The limit of a body before the handshake is done, because the other side is still unknown. */
export const HANDSHAKE_BODY_BYTES_MAX = 64 * 1024

/**
 * The first bytes of the body of hello, welcome and rejected: "CDTP". Distinguishes Concordat from other programs that
 * connect to the port.
 */
export const MAGIC = 0x43445450
