import { until } from '../../src/demo/local-fleet/until.ts'
import { sum } from '../lib/statistics.ts'
import { type Deployment, type Replica, tally } from './deployment.ts'
import { ACCOUNTS, BALANCE, type Transfer, UNKNOWN } from './transfers.ts'

/** Each list has the transfers that break a promise. */
export interface Violations {
  /** In one of its two databases. */
  readonly split: readonly Transfer[]
  /** Acknowledged, but missing. */
  readonly lost: readonly Transfer[]
  /** Reported as failed, but present. */
  readonly phantom: readonly Transfer[]
  /** An answer of `outcome()` contradicts the data. */
  readonly misreported: readonly Transfer[]
  /** The accounts whose balance is not the result of the transfers that their database has recorded. */
  readonly wrongBalances: readonly string[]
  /** The sum of all balances, less that at the start. */
  readonly moneyCreated: number
}

export const NO_VIOLATIONS: Violations = {
  split: [],
  lost: [],
  phantom: [],
  misreported: [],
  wrongBalances: [],
  moneyCreated: 0,
}

export interface Audit {
  readonly violations: Violations
  /** The number of transfers with each result. */
  readonly results: Readonly<Record<string, number>>
  /** The number of each answer of `outcome()`. */
  readonly outcomes: Readonly<Record<string, number>>
  /** Those whose branches recovery has left to an operator. They count as aborted. */
  readonly leftToOperator: readonly Transfer[]
}

/**
 * Stops the transfers, waits until the replicas have ended every branch that they can, and compares the journal with the data.
 *
 * @param replicas all that are alive. The first is asked for outcomes
 */
export async function audit(deployment: Deployment, replicas: readonly Replica[]): Promise<Audit> {
  const { journal, shards, tenants } = deployment
  await Promise.all(replicas.map((replica) => replica.finish()))
  const leftToOperator = await awaitRecovery(deployment, replicas[0]!)
  const unanswered = journal.transfers.filter(({ result = UNKNOWN }) => result === UNKNOWN)
  await replicas[0]!.askOutcomes([...unanswered, ...journal.committed.slice(-10)].map(({ txid }) => txid))

  const { transfers } = journal
  const recorded = new Map<string, ReadonlySet<unknown>>()
  const wrongBalances: string[] = []
  let moneyCreated = 0
  for (const name of [...shards, ...tenants]) {
    const [entries = [], accounts = []] = await deployment
      .serverOf(name)
      .queryIn(name, 'select txid from entries', 'select id, balance from accounts')
    recorded.set(name, new Set(entries.map(({ txid }) => txid)))
    const expected = Array.from({ length: ACCOUNTS }, () => BALANCE)
    for (const { from, to } of transfers.filter(({ txid }) => recorded.get(name)!.has(txid))) {
      if (from.database === name) expected[from.id]! -= 1
      else expected[to.id]! += 1
    }
    for (const { id, balance } of accounts)
      if (Number(balance) !== expected[Number(id)]) wrongBalances.push(`${name} ${id}`)
    moneyCreated += sum(accounts.map(({ balance }) => Number(balance) - BALANCE))
  }

  const parts = ({ txid, from, to }: Transfer): number =>
    [from, to].filter(({ database }) => recorded.get(database)!.has(txid)).length
  const hasFailed = ({ result = UNKNOWN }: Transfer): boolean => result !== 'committed' && result !== UNKNOWN
  const violations = {
    split: transfers.filter((each) => parts(each) === 1),
    lost: transfers.filter((each) => each.result === 'committed' && parts(each) < 2),
    phantom: transfers.filter((each) => hasFailed(each) && parts(each) > 0),
    misreported: transfers.filter(
      (each) =>
        (each.outcomes?.includes('committed') && parts(each) < 2) ||
        (each.outcomes?.includes('aborted') && parts(each) > 0),
    ),
    wrongBalances,
    moneyCreated,
  }
  const results = tally(transfers.map(({ result = 'replica killed' }) => result))
  return { violations, results, outcomes: tally(transfers.flatMap(({ outcomes = [] }) => outcomes)), leftToOperator }
}

/** Recovery gets this long to act by itself. Then `resolve()` is asked why it has not. */
const UNAIDED_MS = 20_000

/** @returns the transfers that stay in doubt */
async function awaitRecovery(deployment: Deployment, replica: Replica): Promise<readonly Transfer[]> {
  const askMs = performance.now() + UNAIDED_MS
  return until('every branch has ended or needs an operator', async () => {
    const txids = new Set((await deployment.prepared()).map(({ txid }) => txid))
    if (txids.size === 0) return []
    if (performance.now() < askMs) return undefined
    const { inDoubt } = await replica.resolve()
    const left = inDoubt.filter(({ reason }) => reason === 'foreign' || reason === 'otherHistory')
    const isFinal = [...txids].every((txid) => left.some((branch) => branch.txid === txid))
    return isFinal && [...txids].map((txid) => deployment.journal.get(txid))
  })
}
