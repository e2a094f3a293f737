import {
  BRANCHES_MAX,
  branchIdField,
  CodecError,
  checked,
  enumField,
  type Field,
  issuerField,
  type Layout,
  list,
  optional,
  text,
  u8,
  u53,
} from '../../base/index.ts'
import type { BranchRecord, Claim, Decision } from '../../protocol/transaction.ts'
import { BRANCH_KINDS, branchesAreDistinct } from './branches.ts'
import type { LogIdentity } from './commands.ts'
import { ABORT_REASONS } from './outcome-word.ts'

// The fields that log entries (command-codec.ts) and snapshots (snapshot-format.ts) share:
//
//     txid       16 bytes, a UUIDv7
//     branches   u8 count | branch × count                        (no number twice)
//     branch     u8 number | u8 flags | text participant | [text evidence]
//     flags      bits 0-1 kind, bits 2-3 vote (0 none, 1 commit, 2 readOnly), bit 4 evidence follows, others 0
//     text       u16 bytes | UTF-8

const FOUND = ['committed', 'aborted', 'none'] as const
const ORDERED = ['commit', 'abort'] as const satisfies readonly Decision[]
const VOTES = [undefined, 'commit', 'readOnly'] as const satisfies readonly BranchRecord['vote'][]
const EVIDENCE_FLAG = 0x10
const FLAGS_KNOWN = 0x1f

/** How a branch was found to have ended. */
export const found = enumField(FOUND, 'found outcome')
/** The same, or undefined while it is not known. */
export const foundOrNot = enumField([...FOUND, undefined], 'found outcome')
/** The actions of an override. */
export const ordered = enumField(ORDERED, 'action')
/** What an operator may do. */
export const action = enumField([...ORDERED, 'acknowledge'] as const, 'action')
export const abortReason = enumField(ABORT_REASONS, 'abort reason')
export const optionalText = optional(text)

export const wholeMs = checked(u53, (value) => {
  if (!Number.isSafeInteger(value) || value < 0) throw new CodecError(`${value} is not a whole number of milliseconds`)
})

const logId = checked(text, (value) => {
  if (!/^[0-9a-f]{16}$/.test(value)) throw new CodecError('a log id is not sixteen hex digits')
})

export const identityLayout: Layout<LogIdentity> = (read) => ({
  logId: read(logId),
  createdMs: read(wholeMs),
  unclaimedBeforeMs: read(wholeMs),
})

export const claimLayout: Layout<Claim> = (read) => ({
  issuer: read(issuerField),
  fromMs: read(wholeMs),
  beforeMs: read(wholeMs),
})

const branch: Field<BranchRecord> = {
  write: (writer, { branch: number, kind, participant, vote, evidence }) => {
    const flags = BRANCH_KINDS.indexOf(kind) | (VOTES.indexOf(vote) << 2)
    branchIdField.write(writer, number)
    writer.u8(evidence === undefined ? flags : flags | EVIDENCE_FLAG)
    writer.text(participant)
    if (evidence !== undefined) writer.text(evidence)
  },
  read: (reader) => {
    const number = branchIdField.read(reader)
    const flags = reader.u8()
    const [kind, vote] = [flags & 3, (flags >> 2) & 3]
    if ((flags & ~FLAGS_KNOWN) !== 0 || kind >= BRANCH_KINDS.length || vote >= VOTES.length) {
      throw new CodecError(`a branch with unknown flags ${flags}`)
    }
    return {
      branch: number,
      kind: BRANCH_KINDS[kind]!,
      participant: reader.name(),
      vote: VOTES[vote],
      evidence: (flags & EVIDENCE_FLAG) === 0 ? undefined : reader.text(),
    }
  },
}

export const branches = checked(list(u8, branch, BRANCHES_MAX), (all) => {
  if (!branchesAreDistinct(all)) throw new CodecError('a transaction names a branch twice')
})
