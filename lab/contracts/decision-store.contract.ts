import { randomBytes } from 'node:crypto'
import { describe, expect, onTestFinished, test } from 'vitest'
import { type IssuerId, makeTxid, parseBranchId, parseClusterId, type Txid } from '../../src/base/index.ts'
import type {
  AnyResource,
  BranchSession,
  CommitRow,
  DecidingSession,
  DecisionStore,
  StoredClaim,
} from '../../src/databases/sql/index.ts'
import { amount } from '../support/base/extent.ts'

/** A database that can decide, and an application's data in it. */
export interface DecisionWorld<Session> {
  /** Has at least four sessions. */
  readonly resource: AnyResource<Session>
  /** Runs `DecisionStore.schema` as a migration tool would. */
  migrate(schema: string): Promise<void>
  drop(table: string): Promise<void>
  /** The application's work in a branch. It may also change where the session looks for tables. */
  book(session: Session, id: number): Promise<void>
  isBooked(id: number): Promise<boolean>
}

export interface DecisionStoreDifferences {
  /** Why the database can't keep `CommitRow.idleMsMax`. */
  readonly ignoresIdleLimit?: string
}

const HISTORY = { tables: 'tables-1', timeline: 'timeline-1' }
/** Every character here is special in some string literal, character set or encoding. */
const ODD_NAMES = ["o'hare", 'back\\slash', 'a,b', '100% "sure"', '$größe.日本']

let count = 0

function txidAt(ms: number): Txid {
  return makeTxid(ms, randomBytes(10))
}

function claimOf(issuer: number, fromMs: number, beforeMs: number): StoredClaim {
  return { issuer: issuer as IssuerId, fromMs, beforeMs, history: HISTORY, others: ['hotels'] }
}

/** What every `DecisionStore` must do. Each test has tables of its own, so `open` may return the same database again. */
export function decisionStoreContract<Session>(
  open: () => Promise<DecisionWorld<Session>>,
  differences: DecisionStoreDifferences = {},
): void {
  async function setUp(create = true) {
    const world = await open()
    const table = `decision_${++count}`
    const storeOf = (): DecisionStore => world.resource.decisionStore!({ table, create })
    const store = storeOf()
    const state = () => store.transact((tables) => tables.state())
    const read = (txid: Txid) => store.transact((tables) => tables.read(txid))
    const lock = (txid: Txid) => store.transact((tables) => tables.lock(txid))

    /** Opens a branch that has booked `id`. As in the client, the tables are found first. */
    async function begin(txid: Txid): Promise<{ branch: BranchSession<Session>; id: number }> {
      await state()
      const identity = { cluster: parseClusterId('decide-in'), txid, branch: parseBranchId(0) }
      const branch = await world.resource.begin(identity, { mayStayUnprepared: true })
      onTestFinished(() => branch.handOver())
      const id = ++count
      await world.book(branch.session, id)
      return { branch, id }
    }

    async function insert(branch: BranchSession<Session>, txid: Txid, more: Partial<CommitRow> = {}) {
      const { server } = await state()
      return store.insertCommitRow(branch as DecidingSession, {
        txid,
        others: ['hotels'],
        server,
        idleMsMax: 600_000,
        ...more,
      })
    }

    async function commit(txid: Txid, more: Partial<CommitRow> = {}): Promise<Txid> {
      const { branch } = await begin(txid)
      expect(await insert(branch, txid, more)).toBe('inserted')
      await branch.commitOnePhase()
      return txid
    }

    return { world, table, store, storeOf, state, read, lock, begin, insert, commit }
  }

  describe('the tables', () => {
    test('are refused while they are missing, and the statements in the error create them', async () => {
      const { world, store, state } = await setUp(false)
      const missing = { code: 'DECISION_TABLES_UNUSABLE', message: expect.stringContaining(store.schema) }
      await expect(state()).rejects.toMatchObject(missing)
      await world.migrate(store.schema)
      const first = await state()
      expect(first.watermarkMs).toBe(0)
      for (const part of [first.server, first.history.tables, first.history.timeline])
        expect(part).toMatch(/^[!#-&(-~]+$/)
      await world.migrate(store.schema)
      expect(await state()).toEqual(first)
    })

    test('are created once by processes that start together, and have another history when recreated', async () => {
      const { world, table, storeOf, state } = await setUp()
      const states = await Promise.all([1, 2, 3].map(() => storeOf().transact((tables) => tables.state())))
      const before = await state()
      expect(states).toEqual([before, before, before])
      for (const suffix of ['', '_claim', '_meta']) await world.drop(`${table}${suffix}`)
      const after = await state().catch(state)
      expect(after.history.tables).not.toBe(before.history.tables)
    })

    test('keep nothing of work that throws', async () => {
      const { store, read, state } = await setUp()
      const txid = txidAt(1_000)
      const failing = store.transact(async (tables) => {
        await tables.lock(txid)
        await tables.raiseWatermark(5)
        throw new Error('the work failed')
      })
      await expect(failing).rejects.toThrow('the work failed')
      expect([await read(txid), (await state()).watermarkMs]).toEqual([undefined, 0])
    })
  })

  describe('a commit row', () => {
    test('blocks an inquiry and is invisible until its branch commits it, together with the work', async () => {
      const { world, read, lock, begin, insert } = await setUp()
      const txid = txidAt(1_000)
      const { branch, id } = await begin(txid)
      expect(await insert(branch, txid, { others: ODD_NAMES })).toBe('inserted')
      expect([await read(txid), await lock(txid), await world.isBooked(id)]).toEqual([undefined, 'locked', false])
      await branch.commitOnePhase()
      expect([await lock(txid), await lock(txid), await world.isBooked(id)]).toEqual(['commit', 'commit', true])
      expect(await read(txid)).toEqual({ txid, isCommitted: true, others: ODD_NAMES })
    })

    test('names its witnessed databases, and only an abort row can become proven', async () => {
      const { store, read, lock, commit } = await setUp()
      const prove = (txid: Txid) => store.transact((tables) => tables.lock(txid, true))
      for (const witnessed of [ODD_NAMES, ...[0, 2, 4].map((at) => ODD_NAMES.slice(at, at + 1))]) {
        const txid = await commit(txidAt(1_000), { others: ODD_NAMES, witnessed })
        expect(await prove(txid)).toBe('commit')
        expect(await read(txid)).toEqual({ txid, isCommitted: true, others: ODD_NAMES, witnessed })
      }
      for (const steps of [[prove], [lock, prove], [prove, lock]]) {
        const txid = txidAt(1_000)
        for (const step of steps) expect(await step(txid)).toBe('abort')
        expect(await read(txid)).toEqual({ txid, isCommitted: false, others: [], isProven: true })
      }
    })

    test('is rolled back with its branch', async () => {
      const { world, lock, begin, insert } = await setUp()
      const txid = txidAt(1_000)
      const { branch, id } = await begin(txid)
      await insert(branch, txid)
      await branch.abort()
      expect([await lock(txid), await world.isBooked(id)]).toEqual(['abort', false])
    })

    test('P2: is refused after an inquiry, whether the branch began before or after it', async () => {
      const { read, lock, begin, insert } = await setUp()
      const txid = txidAt(1_000)
      for (let round = 0; round < 2; round++) {
        const { branch } = await begin(txid)
        expect(await lock(txid)).toBe('abort')
        expect(await insert(branch, txid)).toBe('duplicate')
        await branch.abort()
      }
      expect(await read(txid)).toEqual({ txid, isCommitted: false, others: [] })
    })

    test('P2: and an inquiry that race for a txid agree on the winner', async () => {
      const { world, lock, begin, insert } = await setUp()
      for (let round = 0; round < amount(2, 6); round++) {
        const txid = txidAt(1_000)
        const { branch, id } = await begin(txid)
        const deciding = insert(branch, txid).then(async (result) => {
          await (result === 'inserted' ? branch.commitOnePhase() : branch.abort())
          return result === 'inserted' ? 'commit' : 'abort'
        })
        // The insert begins with a transaction of its own, so one before the inquiry makes the race even.
        const asking = round % 2 === 0 ? lock(txid) : lock(txidAt(1)).then(() => lock(txid))
        const [decision, answer] = await Promise.all([deciding, asking])
        expect([decision, 'locked']).toContain(answer)
        expect([await lock(txid), await world.isBooked(id)]).toEqual([decision, decision === 'commit'])
      }
    })

    test('P9: is refused on another server than that of the claim', async () => {
      const { read, begin, insert } = await setUp()
      const txid = txidAt(1_000)
      const { branch } = await begin(txid)
      expect(await insert(branch, txid, { server: 'another' })).toBe('otherServer')
      await branch.abort()
      expect(await read(txid)).toBeUndefined()
    })

    if (differences.ignoresIdleLimit === undefined)
      test('D5: of a silent session is rolled back by the database', { tags: ['slow'] }, async () => {
        const { world, lock, begin, insert } = await setUp()
        const txid = txidAt(1_000)
        const { branch, id } = await begin(txid)
        // On a busy machine the limit may end the session before the insert has returned.
        await insert(branch, txid, { idleMsMax: 1_000 }).catch(() => {})
        await expect.poll(() => lock(txid)).toBe('abort')
        await expect(branch.commitOnePhase()).rejects.toThrow()
        expect(await world.isBooked(id)).toBe(false)
      })
  })

  describe('clean-up', () => {
    test('pages through old commit rows, and deletes no abort row and waits for no running transaction', async () => {
      const { store, read, lock, begin, insert, commit } = await setUp()
      const [first, aborted, second, running, third, young] = [1, 2, 3, 4, 5, 6].map((n) => txidAt(n * 1_000)) as [
        Txid,
        ...[Txid, Txid, Txid, Txid, Txid],
      ]
      for (const txid of [third, young, first, second]) await commit(txid)
      await lock(aborted)
      await insert((await begin(running)).branch, running)
      const page = async (after: Txid | undefined, limit: number, beforeMs = 6_000) =>
        (await store.transact((tables) => tables.commitRows(after, beforeMs, limit))).map(({ txid }) => txid)
      expect([await page(undefined, 2), await page(second, 2)]).toEqual([[first, second], [third]])
      expect(await page(undefined, 9, -1)).toEqual([])
      await store.transact((tables) => tables.deleteCommitRows([first, aborted, third, txidAt(7_000)]))
      expect(await page(undefined, 9, 9_000)).toEqual([second, young])
      expect(await read(aborted)).toMatchObject({ isCommitted: false })
    })

    test('only raises the watermark, and gives one turn in each period', async () => {
      const { store, state } = await setUp()
      const nowMs = Date.now()
      for (const beforeMs of [nowMs, 5]) await store.transact((tables) => tables.raiseWatermark(beforeMs))
      expect((await state()).watermarkMs).toBe(nowMs)
      const turn = (everyMs: number) => store.transact((tables) => tables.takeTurn(everyMs))
      expect([await turn(3_600_000), await turn(3_600_000)]).toEqual([true, false])
      await expect.poll(() => turn(1)).toBe(true)
    })
  })

  describe('claims', () => {
    const claimsOf = async (store: DecisionStore, { issuer }: StoredClaim) =>
      (await store.transact((tables) => tables.claimsOf(issuer))).toSorted((a, b) => a.fromMs - b.fromMs)

    function put(store: DecisionStore, ...claims: readonly StoredClaim[]): Promise<void> {
      return store.transact(async (tables) => {
        for (const claim of claims) await tables.putClaim(claim)
      })
    }

    test('only grow, and keep their history until it is adopted', async () => {
      const { store } = await setUp()
      const nowMs = Date.now()
      const claim = { ...claimOf(2 ** 48 - 1, nowMs, nowMs + 10), others: ODD_NAMES }
      const [later, foreign] = [{ ...claim, fromMs: nowMs + 50, beforeMs: nowMs + 60, others: [] }, claimOf(0, 1, 2)]
      const history = { tables: 'tables-2', timeline: 'timeline-2' }
      const grown = { ...claim, beforeMs: nowMs + 30 }
      await put(store, claim, later, foreign, { ...grown, history, others: [] }, { ...claim, beforeMs: nowMs + 20 })
      expect(await claimsOf(store, claim)).toEqual([grown, later])
      await store.transact((tables) => tables.adoptClaims(history))
      const adopted = [...(await claimsOf(store, claim)), ...(await claimsOf(store, foreign))]
      expect(adopted).toEqual([grown, later, foreign].map((each) => ({ ...each, history })))
    })

    test('are paged by issuer when they have ended, and deleted unless they were extended', async () => {
      const { store } = await setUp()
      const [a, b, c, running] = [claimOf(0, 1, 10), claimOf(9, 1, 10), claimOf(10, 1, 19), claimOf(3, 1, 20)]
      await put(store, c, running, a, b)
      const page = (after: IssuerId | undefined) => store.transact((tables) => tables.endedClaims(after, 20, 2))
      expect([await page(undefined), await page(b.issuer)]).toEqual([[a, b], [c]])
      await put(store, { ...b, beforeMs: 11 })
      await store.transact((tables) => tables.deleteClaims([a, b]))
      expect(await page(undefined)).toEqual([{ ...b, beforeMs: 11 }, c])
    })
  })
}
