import { type IssuerId, type Txid, txidTimeMs } from '../../../src/base/index.ts'
import type { StoredClaim } from '../../../src/databases/sql/decisions/decision-store.ts'
import {
  type Access,
  CALL_MS_MAX,
  type CommitRow,
  type DecisionRow,
  type DecisionStore,
  type DecisionTables,
  type History,
  type InsertResult,
  type StoreState,
  withSession,
} from '../../../src/databases/sql/index.ts'
import type { DatabaseConnection } from './connections.ts'
import { DatabaseRefusedError, type Reason } from './refusal.ts'
import { ONLY_ROW, SERVER_TABLE } from './server.ts'
import type { Row } from './store/index.ts'

/** The world creates them. Their unique column is `key`. */
export const DECISION_TABLE = 'decision'
export const CLAIM_TABLE = 'claim'
export const META_TABLE = 'meta'

/** A `DecisionStore` in a simulated database, with the timeouts of the one in PostgreSQL. */
export function simDecisionStore(access: Access<DatabaseConnection>): DecisionStore {
  return {
    schema: '',
    transact: (work) =>
      withSession(access, CALL_MS_MAX, async (session) => {
        await session.run({ kind: 'begin' })
        await session.run({ kind: 'limit', idleMs: 5_000, lockMs: 200 })
        try {
          const result = await work(new SimDecisionTables(session, access.clock.wallMs()))
          await session.run({ kind: 'commit' })
          return result
        } catch (error) {
          if (access.errors.isRefusal(error)) await session.run({ kind: 'rollBack' })
          throw error
        }
      }),
    insertCommitRow: (branch, row) => branch.insertCommitRow!(DECISION_TABLE, row),
    deferCommitRow: (branch, row) => branch.deferCommitRow?.(DECISION_TABLE, row),
  }
}

/** Checks the server after the insert, as in MySQL. */
export async function insertCommitRow(held: DatabaseConnection, row: CommitRow): Promise<InsertResult> {
  await held.run({ kind: 'limit', idleMs: row.idleMsMax })
  try {
    const { txid, others, witnessed } = row
    const commitRow = {
      key: txid,
      committed: 1,
      others: others.join(),
      ...(witnessed && { witnessed: witnessed.join() }),
    }
    await held.run({ kind: 'insert', table: DECISION_TABLE, row: commitRow })
  } catch (error) {
    if (isRefused(error, 'duplicateKey')) return 'duplicate'
    throw error
  }
  const server = await held.run({ kind: 'read', table: SERVER_TABLE, key: ONLY_ROW, isLocked: false })
  return server?.id === row.server ? 'inserted' : 'otherServer'
}

class SimDecisionTables implements DecisionTables {
  readonly #session: DatabaseConnection
  readonly #nowMs: number

  constructor(session: DatabaseConnection, nowMs: number) {
    this.#session = session
    this.#nowMs = nowMs
  }

  async state(): Promise<StoreState> {
    const meta = (await this.#get(META_TABLE, ONLY_ROW))!
    const server = (await this.#get(SERVER_TABLE, ONLY_ROW))!
    const history = { tables: String(meta.id), timeline: String(server.timeline) }
    return { server: String(server.id), history, watermarkMs: Number(meta.watermarkMs) }
  }

  async read(txid: Txid): Promise<DecisionRow | undefined> {
    const row = await this.#get(DECISION_TABLE, txid)
    return row && decisionOf(row)
  }

  async lock(txid: Txid, isProven = false): Promise<'commit' | 'abort' | 'locked'> {
    try {
      const row = await this.#update(DECISION_TABLE, txid, (old) =>
        old?.committed === 1 ? old : { key: txid, committed: 0, others: '', proven: isProven ? 1 : (old?.proven ?? 0) },
      )
      return row?.committed === 1 ? 'commit' : 'abort'
    } catch (error) {
      if (isRefused(error, 'lockTimeout')) return 'locked'
      throw error
    }
  }

  async commitRows(after: Txid | undefined, beforeMs: number, limit: number): Promise<readonly DecisionRow[]> {
    return (await this.#session.run({ kind: 'scan', table: DECISION_TABLE }))
      .map(decisionOf)
      .filter(({ txid, isCommitted }) => isCommitted && txid > (after ?? '') && txidTimeMs(txid) < beforeMs)
      .sort((a, b) => (a.txid < b.txid ? -1 : 1))
      .slice(0, limit)
  }

  async deleteCommitRows(txids: readonly Txid[]): Promise<void> {
    for (const txid of txids)
      await this.#update(DECISION_TABLE, txid, (row) => (row?.committed === 1 ? undefined : row))
  }

  async raiseWatermark(beforeMs: number): Promise<void> {
    const raise = (meta: Row | undefined): Row => ({
      ...meta,
      watermarkMs: Math.max(Number(meta?.watermarkMs), beforeMs),
    })
    await this.#update(META_TABLE, ONLY_ROW, raise)
  }

  async takeTurn(everyMs: number): Promise<boolean> {
    const isDue = Math.abs(this.#nowMs - Number((await this.#get(META_TABLE, ONLY_ROW))?.cleanedMs)) >= everyMs
    if (isDue) await this.#update(META_TABLE, ONLY_ROW, (meta) => ({ ...meta, cleanedMs: this.#nowMs }))
    return isDue
  }

  async claimsOf(issuer: IssuerId): Promise<readonly StoredClaim[]> {
    return (await this.#claims()).filter((claim) => claim.issuer === issuer).sort((a, b) => b.fromMs - a.fromMs)
  }

  async putClaim(claim: StoredClaim): Promise<void> {
    const { issuer, fromMs, beforeMs, history, others } = claim
    const key = keyOf(claim)
    await this.#update(CLAIM_TABLE, key, (old) => ({
      ...(old ?? { key, issuer, fromMs, ...history, others: others.join() }),
      beforeMs: Math.max(Number(old?.beforeMs ?? 0), beforeMs),
    }))
  }

  async endedClaims(after: IssuerId | undefined, beforeMs: number, limit: number): Promise<readonly StoredClaim[]> {
    return (await this.#claims())
      .filter((claim) => claim.issuer > (after ?? -1) && claim.beforeMs < beforeMs)
      .sort((a, b) => a.issuer - b.issuer)
      .slice(0, limit)
  }

  async deleteClaims(claims: readonly StoredClaim[]): Promise<void> {
    for (const claim of claims) {
      await this.#update(CLAIM_TABLE, keyOf(claim), (row) => (row?.beforeMs === claim.beforeMs ? undefined : row))
    }
  }

  async adoptClaims(history: History): Promise<void> {
    for (const claim of await this.#claims()) {
      await this.#update(CLAIM_TABLE, keyOf(claim), (row) => row && { ...row, ...history })
    }
  }

  async #claims(): Promise<StoredClaim[]> {
    return (await this.#session.run({ kind: 'scan', table: CLAIM_TABLE })).map((row) => ({
      issuer: row.issuer as IssuerId,
      fromMs: Number(row.fromMs),
      beforeMs: Number(row.beforeMs),
      history: { tables: String(row.tables), timeline: String(row.timeline) },
      others: String(row.others).split(','),
    }))
  }

  #get(table: string, key: string | number): Promise<Row | undefined> {
    return this.#session.run({ kind: 'read', table, key, isLocked: false })
  }

  async #update(
    table: string,
    key: string | number,
    change: (row: Row | undefined) => Row | undefined,
  ): Promise<Row | undefined> {
    const row = change(await this.#session.run({ kind: 'read', table, key, isLocked: true }))
    await this.#session.run({ kind: 'put', table, key, row })
    return row
  }
}

function decisionOf({ key, committed, others, witnessed, proven }: Row): DecisionRow {
  return {
    txid: key as Txid,
    isCommitted: committed === 1,
    others: String(others).split(',').filter(Boolean),
    ...(witnessed !== undefined && { witnessed: String(witnessed).split(',') }),
    ...(proven === 1 && { isProven: true }),
  }
}

function keyOf({ issuer, fromMs }: StoredClaim): string {
  return `${issuer} ${fromMs}`
}

function isRefused(error: unknown, reason: Reason): boolean {
  return error instanceof DatabaseRefusedError && error.code === reason
}
