import { issuerOf, type Txid, txidTimeMs } from '../../src/base/index.ts'
import type { DecisionRow, DecisionTables } from '../../src/databases/sql/index.ts'
import type { Claim } from '../../src/protocol/index.ts'
import type { Call, Database, Results } from './trace.ts'

export type Write = { [C in Call]: Results[C] extends 'done' ? C : never }[Call]

interface Parts {
  readonly txid: Txid
  readonly record: <C extends Call, T>(
    call: C,
    database: Database,
    work: () => Promise<T>,
    result: (value: T) => Results[C] | undefined,
    since?: number,
  ) => Promise<T>
  /** Receives what the transaction will commit. */
  readonly writes: Write[]
  /** Defined if a read may return the state at any time since this one. */
  readonly snapshotTime: number | undefined
}

/** One transaction on the decision tables. Only the calls that concern `txid` are recorded. */
export function recordedTables(tables: DecisionTables, { txid, record, writes, snapshotTime }: Parts): DecisionTables {
  const madeMs = txidTimeMs(txid)
  const covers = ({ issuer, fromMs, beforeMs }: Claim): boolean =>
    issuer === issuerOf(txid) && fromMs <= madeMs && madeMs < beforeMs
  const read = <C extends Call, T>(call: C, work: () => Promise<T>, result: (value: T) => Results[C] | undefined) =>
    record(call, 'flights', work, result, snapshotTime)
  const note = (isOurs: boolean, write: Write) => (): void => void (isOurs && writes.push(write))
  const hasRead = { claim: false, provenRow: false }

  return {
    state() {
      const work = () => tables.state()
      return read('read watermark', work, ({ watermarkMs }) => (madeMs < watermarkMs ? 'past' : 'below'))
    },
    async read(id) {
      const work = () => tables.read(id)
      if (id !== txid) return work()
      const row = await read('read row', work, rowOf)
      hasRead.provenRow = row?.isProven === true
      return row
    },
    commitRows(after, beforeMs, limit) {
      const work = () => tables.commitRows(after, beforeMs, limit)
      if ((after ?? '') >= txid || madeMs >= beforeMs) return work()
      return read('read row', work, (rows) => {
        const row = rows.find((each) => each.txid === txid)
        if (row !== undefined) return rowOf(row)
        return rows.length < limit ? 'no commit' : undefined
      })
    },
    claimsOf(issuer) {
      const work = () => tables.claimsOf(issuer)
      if (issuer !== issuerOf(txid)) return work()
      hasRead.claim = true
      return read('read claim', work, (claims) => (claims.some(covers) ? 'present' : 'absent'))
    },
    async lock(id, isProven) {
      const work = () => tables.lock(id, isProven)
      if (id !== txid) return work()
      const row = await record('lock', 'flights', work, (found) => found)
      const isPresumed = hasRead.provenRow || (isProven && hasRead.claim)
      if (row === 'commit') writes.push('update commit row')
      if (row === 'abort')
        writes.push(isPresumed ? 'presume abort' : isProven ? 'record abort' : 'write unproven abort')
      return row
    },
    putClaim: (claim) => tables.putClaim(claim).then(note(covers(claim), 'write claim')),
    raiseWatermark: (toMs) => tables.raiseWatermark(toMs).then(note(madeMs < toMs, 'raise watermark')),
    deleteCommitRows: (ids) => tables.deleteCommitRows(ids).then(note(ids.includes(txid), 'delete row')),
    deleteClaims: (claims) => tables.deleteClaims(claims).then(note(claims.some(covers), 'delete claim')),
    endedClaims: (...range) => tables.endedClaims(...range),
    takeTurn: (everyMs) => tables.takeTurn(everyMs),
    adoptClaims: (history) => tables.adoptClaims(history),
  }
}

function rowOf(row: DecisionRow | undefined): Results['read row'] {
  if (row === undefined) return 'none'
  if (row.isCommitted) return 'commit'
  return row.isProven ? 'proven abort' : 'abort'
}
