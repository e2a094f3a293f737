import { type ClusterId, type Txid, toError } from '../../base/index.ts'
import {
  type ComparedDatabase,
  type Comparison,
  compareWitnesses,
  DECIDING_CLUSTER,
  END_OF_TIME_MS,
  firstTxidAt,
  type Mismatch,
  placesIn,
} from '../../client/index.ts'
import type { PreparedBranches } from '../../databases/sql/index.ts'
import type { Decider } from './decider.ts'
import type { Usages } from './deciders.ts'
import type { Deployment } from './deployment.ts'
import { type Database, OPEN_MAX } from './server.ts'

/** By the name of the database that has the witness rows. */
export type Comparisons = ReadonlyMap<string, Comparison>

/** The transactions of one cluster, and the databases that may have their commit rows. */
interface Scope {
  readonly cluster: ClusterId
  readonly deciders: readonly Decider[]
}

const ANY_ROW = { after: firstTxidAt(0), last: firstTxidAt(END_OF_TIME_MS), limit: 1 }
/** The deciding databases of the server need room too. */
const BATCH_SIZE = OPEN_MAX / 2

/**
 * Compares all commit rows of these deciding databases with the witness rows of each other database. Changes nothing.
 *
 * @throws the errors of the decision tables
 */
export async function findLostCommits(
  deployment: Deployment,
  deciders: readonly Decider[],
  usages: Usages,
  databases: readonly Database[],
): Promise<ReadonlyMap<Decider, Comparisons>> {
  const scopes = scopesOf(deciders, usages)
  const nameOf = entryNames(deployment)
  const found = new Map(deciders.map((each) => [each, new Map<string, Comparison>()]))
  const advance = deployment.progress('Comparing witness rows', databases.length)
  const compareServer = async (own: Database[]): Promise<void> => {
    while (own.length > 0) {
      const batch = own.splice(0, BATCH_SIZE)
      const errors = new Map<string, Error>()
      for (const scope of scopes) {
        const results = found.get(scope.deciders.find((each) => deciders.includes(each))!)!
        const others = batch.filter((each) => scope.deciders.every(({ database }) => database !== each))
        for (const [name, result] of await compare(scope, others, nameOf, errors))
          results.set(name, sum(result, results.get(name)))
      }
      advance(batch.length)
    }
  }
  await Promise.all([...Map.groupBy(databases, ({ server }) => server).values()].map(compareServer))
  return found
}

export function txidsWith({ mismatches }: Comparison, ...kinds: readonly Mismatch[]): readonly Txid[] {
  return [...mismatches].flatMap(([txid, kind]) => (kinds.includes(kind) ? txid : []))
}

/** Each database has its own cluster. That of a single `decideIn` belongs to those with its claims, or to any if they are lost. */
function scopesOf(wanted: readonly Decider[], usages: Usages): readonly Scope[] {
  const read = [...usages].flatMap(([decider, usage]) => (usage instanceof Error ? [] : { decider, ...usage }))
  const named = read
    .filter(({ decider, isMisnamed }) => !isMisnamed && decider.database.server.kind !== 'mongodb')
    .map(({ decider }) => ({ cluster: decider.named.cluster, deciders: [decider] }))
  const holders = read.filter(({ aliases }) => aliases.length > 0)
  const single = (holders.length === 0 && read.length === usages.size ? read : holders).map(({ decider }) => decider)
  return [{ cluster: DECIDING_CLUSTER, deciders: single }, ...named].filter(({ deciders }) =>
    deciders.some((each) => wanted.includes(each)),
  )
}

/** A commit row names a tenant together with a database on its server. */
function entryNames({ databases }: Deployment): (entry: string) => string {
  const byName = new Map(databases.map((each) => [each.name, each]))
  const names = new Map<string, string>()
  return (entry) => {
    if (!names.has(entry)) {
      const { resource = '', tenant } = placesIn([entry])[0] ?? {}
      const entrance = byName.get(resource)
      names.set(entry, (tenant === undefined ? undefined : entrance?.server.find(tenant, entrance)?.name) ?? entry)
    }
    return names.get(entry)!
  }
}

/** @param errors of the databases that are not asked again. It adds to them */
async function compare(
  { cluster, deciders }: Scope,
  batch: readonly Database[],
  nameOf: (entry: string) => string,
  errors: Map<string, Error>,
): Promise<Comparisons> {
  const witnessing = new Set<string>()
  const probe = async ({ name, inDoubt }: ComparedDatabase): Promise<void> => {
    const rows = await inDoubt
      .witnesses!.page({ ...ANY_ROW, cluster })
      .catch((thrown) => void errors.set(name, toError(thrown)))
    if (rows?.length === 1) witnessing.add(name)
  }
  const answering = (): readonly ComparedDatabase[] => batch.filter(({ name }) => !errors.has(name)).map(onDemand)
  await Promise.all(answering().map(probe))
  const parts = { cluster, databases: answering(), nameOf, witnessing, fromMs: 0, beforeMs: END_OF_TIME_MS }
  const all = await Promise.all(deciders.map(({ store }) => compareWitnesses({ ...parts, store })))
  const resultOf = (name: string): Comparison => {
    const error = errors.get(name)
    if (error !== undefined) return { mismatches: new Map(), witnessRows: 0, commitRows: 0, error }
    return agreed(all.map((each) => each.get(name)!))
  }
  return new Map(batch.map(({ name }) => [name, resultOf(name)]))
}

function onDemand(database: Database): ComparedDatabase {
  const ask = <T>(question: (inDoubt: PreparedBranches) => Promise<T>): Promise<T> =>
    database.server.ask(database, ({ inDoubt }) => question(inDoubt))
  return {
    name: database.name,
    inDoubt: {
      listOnPrimary: (cluster) => ask((inDoubt) => inDoubt.listOnPrimary!(cluster)),
      confirmEnded: (branches) => ask(async (inDoubt) => inDoubt.confirmEnded?.(branches)),
      witnesses: {
        serverRun: () => ask(({ witnesses }) => witnesses!.serverRun()),
        page: (range) => ask(({ witnesses }) => witnesses!.page(range)),
        horizonMs: (cluster) => ask(({ witnesses }) => witnesses!.horizonMs(cluster)),
      },
    },
  }
}

/** A shard that was copied from the single deciding database lacks its later rows. So a decision is missing only if all lack it. */
function agreed(all: readonly Comparison[]): Comparison {
  const mismatches = new Map<Txid, Mismatch>()
  for (const [txid, kind] of all.flatMap((each) => [...each.mismatches])) {
    const holds = kind === 'branchLost' || kind === 'unwitnessed' || all.every((each) => each.mismatches.has(txid))
    if (holds && (mismatches.get(txid) ?? 'foreign') === 'foreign') mismatches.set(txid, kind)
  }
  return { ...(all.find(({ error }) => error !== undefined) ?? all[0]!), mismatches }
}

function sum(one: Comparison, other: Comparison | undefined): Comparison {
  if (other === undefined) return one
  const mismatches = new Map([...other.mismatches, ...one.mismatches])
  return { ...one, ...other, mismatches, witnessRows: one.witnessRows + other.witnessRows }
}
