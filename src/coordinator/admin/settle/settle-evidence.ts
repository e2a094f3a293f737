import { isExecution } from '../../../base/index.ts'
import type { Knowledge, TransactionView } from '../../../protocol/index.ts'
import type { InDoubtBranch } from '../../admin-api/index.ts'

/** The maximum length of the evidence in a log record. */
const CHARACTERS_MAX = 4_000

/** The maximum number of table names in the evidence. */
const TABLES_MAX = 10

interface Known {
  readonly node: number
  /** What the operator allowed: an override against the decision, or without one. */
  readonly mean: string
  readonly decision: Knowledge
  readonly guarded: boolean
  /** Undefined for this cluster. */
  readonly otherCluster: string | undefined
  readonly view: TransactionView | undefined
  readonly found: InDoubtBranch
  readonly prepared: readonly InDoubtBranch[]
}

/**
 * The evidence at the time of the override, as one line of JSON. It contains no application data, statements or users.
 */
export function evidenceJson({ node, mean, decision, guarded, otherCluster, view, found, prepared }: Known): string {
  const branches = view?.branches.map(({ branch, kind, participant, vote }) => ({ branch, kind, participant, vote }))
  const known = {
    // The record has room only for the slot (coordinator/commit/executions.ts).
    execution: isExecution(found.branch) ? found.branch : undefined,
    node,
    mean,
    decision,
    guarded,
    otherCluster,
    // The ledger finds an override's resource by these two keys, in this order (coordinator/ledger/settlements.ts).
    resource: found.resource,
    ageMs: found.ageMs,
    ageIsBound: found.ageIsBound,
    sessions: found.sessionCount,
    tables: found.tables.slice(0, TABLES_MAX).map(({ name }) => name),
    vacuum: found.vacuum,
    committedSiblings: found.committedSiblings,
    alsoPrepared: prepared.filter((each) => each !== found).map(({ branch, resource }) => ({ branch, resource })),
  }
  const whole = JSON.stringify({ ...known, branches })
  // Many branches with long names may not fit; omit them rather than truncate the JSON.
  return whole.length <= CHARACTERS_MAX ? whole : JSON.stringify(known).slice(0, CHARACTERS_MAX)
}

/** Reads the name of the database, or of an orphan's cluster, from an override's evidence. */
export function nameIn(evidence: string, key: 'resource' | 'otherCluster'): string | undefined {
  try {
    const name = (JSON.parse(evidence) as Readonly<Record<string, unknown>>)[key]
    return typeof name === 'string' ? name : undefined
  } catch {
    return undefined
  }
}
