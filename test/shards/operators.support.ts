import { type ClusterId, type IssuerId, issueTxid, type Txid } from '../../src/base/index.ts'
import { DECIDING_CLUSTER, Decisions, namedClusterOf } from '../../src/client/index.ts'
import type { Finding } from '../../src/operator/doctor/index.ts'
import type { Database } from '../deciding-database/deployment.support.ts'
import { concordat, LONG_TIMEOUT } from '../support/program.support.ts'

export const FORCED = ['--reason', 'checked by hand', '--yes']

export function operatorWith(...flags: readonly string[]) {
  const run = (...args: string[]) => concordat([args[0]!, ...flags, ...LONG_TIMEOUT, ...args.slice(1)])
  const json = async (...args: string[]) => {
    const { code, stdout } = await run(...args, '--json')
    const answer = JSON.parse(stdout)
    // The ages of branches that were prepared at about the same time have no reliable order.
    answer.branches?.sort((a: { txid: string }, b: { txid: string }) => (a.txid < b.txid ? -1 : 1))
    return { code, ...answer }
  }
  return {
    run,
    json,
    refusal: (...args: string[]) => json(...args).then(({ code, error }) => `${code} ${error?.code}`),
    /** The doctor's warnings and errors, except those about the settings of a test server. */
    problems: async (): Promise<readonly Finding[]> =>
      ((await json('doctor')).findings as Finding[]).filter(
        ({ level, what }) => level !== 'ok' && !/^(slots|fsync|fullPage|flush|doublewrite|clock)/.test(what),
      ),
  }
}

/** @param decider undefined for an application with a single `decideIn` */
export function clusterOf(decider: string | undefined): ClusterId {
  return decider === undefined ? DECIDING_CLUSTER : namedClusterOf(decider)
}

export function gidOf(decider: string | undefined, txid: string, branch = 1): string {
  return `cdt_${clusterOf(decider)}_${txid}_${branch}`
}

let issuers = 0

/** A txid that a dead application claimed in these databases two minutes ago. No replica runs, so only the commands end branches. */
export async function claimedIn(
  deciders: readonly Database[],
  { isList = true, names = ['a', 'b'] } = {},
): Promise<Txid> {
  const issuer = ++issuers as IssuerId
  for (const { resource } of deciders) {
    const store = resource.decisionStore!({ table: 'concordat_decision', create: true })
    const decisions = new Decisions(store, false, clusterOf(isList ? resource.name : undefined))
    await decisions.claim({ issuer, fromMs: 0, beforeMs: Date.now() }, names, () => true)
  }
  return issueTxid(Date.now() - 120_000, issuer, 0)
}

/** @param others as in row-names.ts, without the cluster */
export function commitIn({ resource, query }: Database, txid: string, others: readonly string[]) {
  const entries = [...others, `\0${clusterOf(resource.name)}`].map((each) =>
    encodeURIComponent(each).replaceAll("'", '%27'),
  )
  return query(
    `INSERT INTO concordat_decision (txid, committed, others, asked) VALUES ('${txid}', true, '${entries.join(',')}', 0)`,
  )
}

export async function rowsIn({ query }: Database): Promise<readonly string[]> {
  const rows = await query('SELECT txid, committed FROM concordat_decision ORDER BY txid')
  return rows.map(({ txid, committed }) => `${Number(committed) === 1 ? 'commit' : 'abort'} ${txid}`)
}

export const WITNESS_TABLE = 'CREATE TABLE IF NOT EXISTS concordat_witness (gid text COLLATE "C" PRIMARY KEY)'
