// P10: a write that no rollback undoes is refused before it is sent. The SQL shows only the names that a statement uses, so a survey of the
// catalog shows where those lead. What it misses, the server still reveals: MySQL by a warning at the rollback, and PostgreSQL by a lock.
import type { Clock } from '../../base/index.ts'
import { CREATES_TEMPORARY } from './text/classify.ts'
import type { Syntax } from './text/lexer.ts'
import { type SqlStatement, statementsInBody } from './text/sql-statement.ts'

/** For this long, a survey may lack another pool's changes to the tables and programs that it lists. */
const FRESH_MS = 10_000

/** A row of a survey. */
export interface CatalogEntry {
  readonly db: string
  /** A trigger has the name of its table. */
  readonly name: string
  readonly kind: 'table' | 'view' | 'routine' | 'trigger'
  /** Why a table cannot roll back, or null if it can. For the other kinds their body, which is null or empty if it is hidden. */
  readonly detail: string | null
  /** The verbs that fire a trigger, in lower case. Null for any. */
  readonly events: string | null
}

/** One name in a statement. `execute` stands for SQL that is built at run time. */
export interface NameUse {
  readonly how: 'read' | 'call' | 'write' | 'execute'
  /** The schema, or in MySQL the database. Undefined if the search path decides. */
  readonly db: string | undefined
  readonly name: string
  /** The only kind of trigger that a write fires. */
  readonly event?: string | undefined
  /** Whether it must name a table or a procedure. Other names may be those of columns or built-in functions. */
  readonly mustExist?: boolean
}

/** Where some names lead. */
export interface Reach {
  /** A table that cannot roll back, and the name in the statement that leads to a write to it. */
  irreversible?: { readonly table: CatalogEntry; readonly through: NameUse }
  /** Whether they lead to SQL that the catalog does not show. */
  isOpaque: boolean
  createsTemporary: boolean
  /** The names that the surveys lack. */
  readonly unknown: NameUse[]
}

/** The tables and stored programs of a database at one time. */
export class Survey {
  readonly #syntax: Syntax
  readonly #clock: Clock
  readonly #entries = new Map<string, CatalogEntry[]>()
  readonly #bodies = new Map<CatalogEntry, readonly SqlStatement[]>()
  #readAtMs: number
  #hasViewWithCall: boolean | undefined

  constructor(rows: readonly object[], syntax: Syntax, clock: Clock) {
    this.#syntax = syntax
    this.#clock = clock
    this.#readAtMs = clock.monotonicMs()
    this.add(rows)
  }

  get ageMs(): number {
    return this.#clock.monotonicMs() - this.#readAtMs
  }

  /** Only then can a read lead anywhere. Collecting every name of every statement would be costly. */
  get hasViewWithCall(): boolean {
    this.#hasViewWithCall ??= this.#findsViewWithCall()
    return this.#hasViewWithCall
  }

  /** Whether the caller must read a new survey. If this one has only just become stale, other callers go on using it meanwhile. */
  claimRefresh(): boolean {
    const { ageMs } = this
    if (ageMs >= FRESH_MS && ageMs < 2 * FRESH_MS) this.postpone()
    return ageMs >= FRESH_MS
  }

  postpone(): void {
    this.#readAtMs = this.#clock.monotonicMs()
  }

  expire(): void {
    this.#readAtMs = Number.NEGATIVE_INFINITY
  }

  add(rows: readonly object[]): void {
    for (const entry of rows as CatalogEntry[]) this.#entries.getOrInsert(entry.name.toLowerCase(), []).push(entry)
    this.#hasViewWithCall = undefined
  }

  /** Case is ignored, so two names that differ only in that count as one. */
  find(name: string): readonly CatalogEntry[] {
    return this.#entries.get(name.toLowerCase()) ?? []
  }

  bodyOf(entry: CatalogEntry): readonly SqlStatement[] {
    return this.#bodies.getOrInsertComputed(entry, () => statementsInBody(entry.detail ?? '', this.#syntax))
  }

  #findsViewWithCall(): boolean {
    const { routine = [], view = [] } = Object.groupBy([...this.#entries.values()].flat(), ({ kind }) => kind)
    const routines = new Set(routine.map(({ name }) => name.toLowerCase()))
    const callsRoutine = ({ calls }: SqlStatement) => calls.some((name) => routines.has(name.split('.').at(-1)!))
    return routines.size > 0 && view.some((each) => this.bodyOf(each).some(callsRoutine))
  }
}

/** @param db that of names without one */
export function usesIn(statement: SqlStatement, db: string | undefined, survey: Survey | undefined): NameUse[] {
  const { verb, code, targets, calls } = statement
  const isUpsert = verb === 'insert' && /\bon (?:duplicate|conflict)\b/i.test(code)
  const event = ['insert', 'update', 'delete'].includes(verb) && !isUpsert ? verb : undefined
  const named = (parts: readonly string[]) => ({ db: parts.at(-2) ?? db, name: parts.at(-1)! })
  const uses = targets.map((parts): NameUse => ({ how: 'write', ...named(parts), event, mustExist: true }))
  for (const [index, name] of calls.entries())
    uses.push({ how: 'call', ...named(name.split('.')), mustExist: verb === 'call' && index === 0 })
  if (survey?.hasViewWithCall) for (const name of statement.names) uses.push({ how: 'read', db, name })
  if (event === undefined && /\bexecute\b/i.test(code)) uses.push({ how: 'execute', db: undefined, name: '' })
  return uses
}

/**
 * Follows names through triggers, routines and views.
 *
 * @param path the schemas in which a name without one is looked for, in order. Default: it may mean an entry of any
 */
export function follow(
  uses: Iterable<NameUse>,
  surveyOf: (db: string | undefined) => Survey | undefined,
  path?: readonly string[],
): Reach {
  const reach: Reach = { isOpaque: false, createsTemporary: false, unknown: [] }
  const visited = { read: new Set(), call: new Set(), write: new Set() }
  const visit = (use: NameUse, through: NameUse): void => {
    reach.isOpaque ||= use.how === 'execute'
    if (use.how === 'execute') return
    const survey = surveyOf(use.db)
    const entries = meantBy(use, survey?.find(use.name) ?? [], path)
    if (survey === undefined || (use.mustExist && entries.length === 0)) reach.unknown.push(use)
    for (const entry of entries) {
      if (!applies(use, entry) || visited[use.how].has(entry)) continue
      visited[use.how].add(entry)
      if (entry.kind === 'table') reach.irreversible ??= { table: entry, through }
      else for (const next of usesInBody(entry, use, survey!, reach)) visit(next, through)
    }
  }
  for (const use of uses) visit(use, use)
  return reach
}

/** The beginning of a refusal's message. */
export function describeWrite(resource: string, { table, through }: NonNullable<Reach['irreversible']>): string {
  const way = through.name.toLowerCase() === table.name.toLowerCase() ? '' : `, through ${through.name},`
  return `a statement in "${resource}" may write${way} to the ${table.detail} table ${table.db}.${table.name}`
}

function meantBy({ how, db }: NameUse, named: readonly CatalogEntry[], path: readonly string[] | undefined) {
  const candidates = named.filter(({ kind }) => (kind === 'routine') === (how === 'call'))
  const found = db ?? path?.find((each) => candidates.some((entry) => entry.db === each))
  return found === undefined ? candidates : candidates.filter((entry) => entry.db.toLowerCase() === found.toLowerCase())
}

function applies({ how, event }: NameUse, { kind, detail, events }: CatalogEntry): boolean {
  if (how !== 'write') return how === 'call' || (kind === 'view' && Boolean(detail))
  return kind === 'table' ? detail !== null : event === undefined || events === null || events.includes(event)
}

function usesInBody(entry: CatalogEntry, use: NameUse, survey: Survey, reach: Reach): readonly NameUse[] {
  reach.isOpaque ||= !entry.detail
  return survey.bodyOf(entry).flatMap((statement) => {
    reach.createsTemporary ||= CREATES_TEMPORARY.test(statement.code)
    // MySQL looks a program's names up in its own database.
    const db = statement.syntax.kind === 'mysql' ? entry.db : undefined
    const uses = usesIn(statement, db, survey)
    if (entry.kind !== 'view' || use.how !== 'write') return uses
    // A write to a view may go to any table that it mentions.
    return [...uses, ...statement.names.values().map((name): NameUse => ({ how: 'write', db, name, event: use.event }))]
  })
}
