import { issuerOf, type Txid, txidTimeMs } from '../../../src/base/index.ts'
import { CLAIM_TABLE, DECISION_TABLE, type Engine, META_TABLE, ONLY_ROW, type Row } from '../databases/index.ts'
import { type Contents, Server, type ServerParts } from './server.ts'

/** Each branch inserts a row with its txid. */
export const WORK_TABLE = 'work'
/** Rows that transactions compete for. */
export const ACCOUNT_TABLE = 'accounts'
export const ACCOUNTS = 12

const APPLICATION_TABLES: Contents = {
  [WORK_TABLE]: [],
  [ACCOUNT_TABLE]: Array.from({ length: ACCOUNTS }, (_, key) => ({ key, uses: 0 })),
}

/**
 * - `raw`: a copy of the files, with the same history.
 * - `promoted`: a standby, on a new timeline.
 * - `restored`: a dump, in new tables.
 */
export type CopyKind = 'raw' | 'promoted' | 'restored'

/** The servers of three databases. `flights` decides, and may have copies. `hotels` is always a PostgreSQL. */
export class Servers {
  readonly all: Server[] = []
  readonly hotels: Server
  readonly cars: Server
  /** The one that replicas use, unless they were moved. */
  flights: Server
  /** Whether some decision tables may lack a claim or a decision. Only then may a branch need an operator. */
  hasForked = false
  readonly #parts: ServerParts

  constructor(parts: ServerParts, flights: Engine, cars: Engine) {
    this.#parts = parts
    this.flights = this.#add('flights', flights, 'first', { ...APPLICATION_TABLES, ...emptyTables('first') })
    this.hotels = this.#add('hotels', 'postgres', 'first', APPLICATION_TABLES)
    this.cars = this.#add('cars', cars, 'first', APPLICATION_TABLES)
  }

  /** The names of the databases that have prepared branches. */
  get prepared(): readonly string[] {
    return this.all.filter(({ database }) => database.list(0).length > 0).map(({ name }) => name)
  }

  get decisions(): readonly ('commit' | 'abort')[] {
    return this.flights.rows(DECISION_TABLE).map(({ committed }) => (committed === 1 ? 'commit' : 'abort'))
  }

  /** Starts another server with the present contents of `flights`. */
  copy(kind: CopyKind): Server {
    const { contents } = this.flights
    this.hasForked = true
    this.#parts.world.mark(`deciding: ${kind} copy`)
    // The limit `copy-inside-lead` of the model.
    if (kind === 'raw') this.#parts.oracle.excuse((txid) => isUndecidedIn(contents, txid as Txid))
    return this.#copy(kind, contents)
  }

  /** The synchronous standby stops answering. @returns a function that promotes it, and stops the old server for ever */
  stallStandby(): () => void {
    const old = this.flights
    const { contents } = old
    old.isStandbyStalled = true
    return () => {
      this.#parts.world.mark('deciding: synchronous failover')
      this.replaceBy(this.#copy('promoted', contents))
    }
  }

  replaceBy(server: Server): void {
    this.flights.isLost = true
    this.flights.kill()
    this.flights = server
  }

  /** Drops the decision tables of the running server, and creates them again. */
  recreateTables(): void {
    const rows = this.flights.rows(DECISION_TABLE)
    this.hasForked = true
    // The limit `recreate-while-running` of the model.
    this.#parts.oracle.excuse((txid) => rows.some(({ key }) => key === txid))
    this.flights.replace(emptyTables(`recreated-${this.#parts.world.steps}`))
  }

  #copy(kind: CopyKind, contents: Contents): Server {
    const { engine, timeline } = this.flights
    const name = `flights-${this.all.length - 1}`
    const meta = contents[META_TABLE]!.map((row) => (kind === 'restored' ? { ...row, id: name } : row))
    return this.#add(name, engine, kind === 'promoted' ? name : timeline, { ...contents, [META_TABLE]: meta })
  }

  #add(name: string, engine: Engine, timeline: string, contents: Contents): Server {
    const server = new Server(this.#parts, name, engine, timeline, contents)
    this.all.push(server)
    return server
  }

  hasClaim(txid: Txid): boolean {
    return isClaimedIn(this.flights.rows(CLAIM_TABLE), txid)
  }
}

function emptyTables(id: string): Contents {
  return {
    [DECISION_TABLE]: [],
    [CLAIM_TABLE]: [],
    [META_TABLE]: [{ key: ONLY_ROW, id, watermarkMs: 0, cleanedMs: 0 }],
  }
}

function isUndecidedIn(contents: Contents, txid: Txid): boolean {
  return isClaimedIn(contents[CLAIM_TABLE]!, txid) && !contents[DECISION_TABLE]!.some(({ key }) => key === txid)
}

function isClaimedIn(claims: readonly Row[], txid: Txid): boolean {
  const covers = ({ issuer, fromMs, beforeMs }: Row): boolean =>
    issuer === issuerOf(txid) && Number(fromMs) <= txidTimeMs(txid) && txidTimeMs(txid) < Number(beforeMs)
  return claims.some(covers)
}
