import type { SagaCursor, SagaHead, SagaQuery, SagaState, StateCount } from '../../../../workflows/saga/index.ts'
import type { FoundTables, Unread } from '../sources/application-databases.ts'
import type { ObservedJournal } from '../sources/observed-journal.ts'
import { type Aged, oldestOf } from './aged.ts'
import { errorOf } from './format.ts'

/** In the order in which pages show them. */
export const SAGA_STATES = ['stuck', 'running', 'waiting', 'turning', 'done', 'compensated'] as const

export interface SagaFilter {
  readonly name: string | undefined
  readonly state: SagaState | undefined
  /** The beginning of an id. */
  readonly id: string | undefined
  readonly after: SagaCursor | undefined
}

export interface ListedSaga extends SagaHead {
  readonly journal: string
}

export interface SagasView extends Aged {
  readonly kind: 'sagas'
  /** The databases that were searched for journals. */
  readonly databases: readonly string[]
  readonly hasJournal: boolean
  readonly unread: readonly Unread[]
  readonly filter: SagaFilter
  /** By name. A count is missing while it is being taken. */
  readonly counts: readonly { readonly name: string; readonly states: Partial<Record<SagaState, number>> }[]
  /** The first stuck sagas, unless a filter or a later page is shown. The list then leaves out stuck ones. */
  readonly stuck: readonly ListedSaga[]
  /** Undefined if no journal could be read. */
  readonly sagas: readonly ListedSaga[] | undefined
  readonly next: SagaCursor | undefined
  /** The statements that create the missing indexes of large journals. */
  readonly indexes: readonly { readonly database: string; readonly statement: string }[]
}

const PAGE_ROWS = 25
const STUCK_ROWS = 5
/** A smaller table is scanned in a few milliseconds. */
const INDEX_ROWS_MIN = 100_000
/** A page does not wait long for the number of ended sagas. */
const ENDED_WAIT_MS = 150

export async function sagasView(
  { journals, unread }: FoundTables,
  databases: readonly string[],
  filter: SagaFilter,
  showsPayloads: boolean,
): Promise<SagasView> {
  const { name, state, id, after } = filter
  const isPlain = state === undefined && id === undefined
  const states = state === undefined ? SAGA_STATES.filter((each) => !isPlain || each !== 'stuck') : [state]
  const errors = new Map(unread.map((each) => [each.name, each.error]))
  const orNote = <T>({ database }: ObservedJournal, result: T | Error): T | undefined => {
    if (!(result instanceof Error)) return result
    errors.getOrInsert(database, result.message)
    return undefined
  }
  const reads: Aged[] = journals.flatMap(({ open, ended }) => [open, ended])
  const list = async (query: SagaQuery): Promise<readonly ListedSaga[] | undefined> => {
    const lists = await Promise.all(
      journals.map(async (each) => {
        const read = each.list(query)
        reads.push(read)
        return orNote(each, await read.get())?.map((saga) => ({
          ...saga,
          problem: errorOf(saga.problem, showsPayloads),
          journal: each.key,
        }))
      }),
    )
    if (lists.every((each) => each === undefined)) return undefined
    return lists
      .flatMap((each) => each ?? [])
      .sort(id === undefined ? newestFirst : byId)
      .slice(0, query.limit)
  }
  const [found, stuck, counted] = await Promise.all([
    list({ states, name, idPrefix: id, after, limit: PAGE_ROWS + 1 }),
    isPlain && after === undefined ? list({ states: ['stuck'], name, limit: STUCK_ROWS }) : [],
    Promise.all(
      journals.map(async (journal) => {
        const [open, ended] = await Promise.all([journal.open.get(), journal.ended.get(ENDED_WAIT_MS)])
        return { journal, open: orNote(journal, open), ended: ended instanceof Error ? undefined : ended }
      }),
    ),
  ])
  const last = found?.[PAGE_ROWS] && found[PAGE_ROWS - 1]
  return {
    kind: 'sagas',
    ...oldestOf(reads),
    databases,
    hasJournal: journals.length > 0,
    unread: [...errors].map(([name, error]) => ({ name, error })),
    filter,
    counts: countsByName(counted, [...(found ?? []).map((saga) => saga.name)]),
    stuck: stuck ?? [],
    sagas: found?.slice(0, PAGE_ROWS),
    next: last && { name: last.name, id: last.id, begunMs: last.begunMs },
    indexes: (await Promise.all(counted.map(missingIndex))).flat(),
  }
}

interface Counted {
  readonly journal: ObservedJournal
  readonly open: readonly StateCount[] | undefined
  readonly ended: readonly StateCount[] | undefined
}

/** @param listed names that must have a row, although their counts may be older than the list */
function countsByName(counted: readonly Counted[], listed: readonly string[]): SagasView['counts'] {
  const all = counted.flatMap(({ open = [], ended = [] }) => [...open, ...ended])
  const isKnown = (state: SagaState): boolean =>
    counted.every((each) => each[state === 'done' || state === 'compensated' ? 'ended' : 'open'] !== undefined)
  return [...new Set([...all.map(({ name }) => name), ...listed])].sort().map((name) => {
    const of = (state: SagaState): number => total(all.filter((each) => each.name === name && each.state === state))
    return { name, states: Object.fromEntries(SAGA_STATES.filter(isKnown).map((state) => [state, of(state)])) }
  })
}

export function total(counts: readonly StateCount[]): number {
  return counts.reduce((sum, { count }) => sum + count, 0)
}

async function missingIndex({ journal, open = [], ended = [] }: Counted): Promise<SagasView['indexes']> {
  if (total(open) + total(ended) < INDEX_ROWS_MIN || (await journal.hasIndex.get()) !== false) return []
  return [{ database: journal.database, statement: journal.stored.browser.indexStatement }]
}

/** As the databases compare names and ids: byte by byte. */
function compare(a: string, b: string): number {
  return Buffer.compare(Buffer.from(a), Buffer.from(b))
}

function newestFirst(a: SagaHead, b: SagaHead): number {
  return b.begunMs - a.begunMs || compare(b.name, a.name) || compare(b.id, a.id)
}

function byId(a: SagaHead, b: SagaHead): number {
  return compare(a.id, b.id) || compare(a.name, b.name)
}
