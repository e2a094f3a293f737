import { Option } from 'commander'
import { ConfigError, listSome } from '../../../base/index.ts'
import { printLine, printLines, red } from '../../../base/terminal.ts'
import { type Meant, SettleAgainstDecisionError, SettleUnseenError } from '../../../coordinator/admin-api/index.ts'
import type { Decider, Deployment, DeploymentBranch, Usages } from '../../direct-databases/index.ts'
import { confirmPhrase } from '../confirmation.ts'
import { printMessage, report } from '../output.ts'
import { operatorName, overrideReason } from '../override-options.ts'
import { assertAllRead } from '../settle/orphans.ts'
import { printAnswer, unreadIn } from './in-doubt.ts'
import { HELP_GROUP, withDeployment } from './options.ts'
import { NOT_RECORDED, REASON_STORED_IN, type SettleFlags } from './settle.ts'

const LISTED_MAX = 1_000

export function trustHistoryOption(): Option {
  return new Option(
    '--trust-history [name]',
    'confirm that a failover of this deciding database lost no commit, so that recovery continues',
  )
    .conflicts(['commit', 'abort', 'branch', 'withoutDecision'])
    .helpGroup(HELP_GROUP)
}

/**
 * `settle --trust-history`: afterwards a missing commit row in one deciding database means an abort again. Refused if witness rows prove a loss.
 *
 * @param name may be left out if there is only one
 */
export function trustHistory(flags: SettleFlags, name: string | undefined, meant: Meant): Promise<void> {
  return withDeployment(flags, async (deployment) => {
    const decider = deciderNamed(deployment, name)
    const before = await deployment.list(LISTED_MAX)
    if (!flags.json) printAnswer(before)
    if (before.unreadDeciders.includes(decider.name))
      throw new SettleUnseenError(`the decisions could not be read, so nothing was changed: ${before.tablesError}`)
    assertAllRead(unreadIn(before))
    const usages = await deployment.deciders.usages()
    assertNamedRightly(decider, usages)
    const affected = before.branches.filter(
      (each) => each.verdict === 'otherHistory' && (each.decider ?? decider.name) === decider.name,
    )
    if (meant !== 'againstDecision') await assertNoLoss(deployment, decider, usages, affected)
    if (!flags.json)
      printLine(
        red(
          `\nEvery branch that ${decider.name} decides and that is "otherHistory" will be rolled back, also in databases that you left out.`,
        ),
      )
    const reason = await overrideReason(flags, 'trust the history', REASON_STORED_IN)
    await confirmPhrase(`${decider.name} lost no commit`, flags.yes === true)
    await decider.single.trustHistory()
    const trusted = { decider: decider.name, by: operatorName(flags), reason, atMs: Date.now() }
    report(flags, { trusted, before }, () =>
      printLines([
        red(`${new Date(trusted.atMs).toISOString()} history of ${decider.name} trusted by ${trusted.by}: ${reason}`),
        `Running application processes now end those branches; so does: concordat settle TXID. ${NOT_RECORDED}`,
      ]),
    )
  })
}

function deciderNamed({ deciders: { all } }: Deployment, name: string | undefined): Decider {
  const found = all.find((each) => each.name === name || (name === undefined && all.length === 1))
  if (found !== undefined) return found
  // What was given may be a URL with a password.
  const names = listSome(all.map((each) => each.name))
  throw new ConfigError(`--trust-history applies to all transactions of one deciding database. Give its name: ${names}`)
}

/** Under a wrong name, the search for lost commits would miss the branches and witness rows of its transactions. */
function assertNamedRightly(decider: Decider, usages: Usages): void {
  const usage = usages.get(decider)!
  if (usage instanceof Error) throw usage
  if (usage.isMisnamed)
    throw new ConfigError(
      `applications do not call this database "${decider.name}", so nothing was changed. Use their name: --decide-in NAME=URL`,
    )
}

async function assertNoLoss(
  deployment: Deployment,
  decider: Decider,
  usages: Usages,
  affected: readonly DeploymentBranch[],
): Promise<void> {
  const { findLostCommits, txidsWith } = await import('../../direct-databases/index.ts')
  const lost = new Set(affected.filter(({ committedSiblings }) => committedSiblings?.length).map(({ txid }) => txid))
  const prepared = new Set(affected.map(({ txid }) => txid))
  const { databases, failures } = await deployment.withTenants()
  assertAllRead([...failures.keys()].map(({ address }) => address))
  const foreign: string[] = []
  for (const [name, compared] of (await findLostCommits(deployment, [decider], usages, databases)).get(decider)!) {
    if (compared.error !== undefined) throw compared.error
    for (const txid of txidsWith(compared, 'decisionLost')) lost.add(txid)
    // A transaction that has a prepared branch did not use that database alone.
    for (const txid of txidsWith(compared, 'maybeAlone')) if (prepared.has(txid)) lost.add(txid)
    if (txidsWith(compared, 'foreign').length > 0) foreign.push(name)
  }
  if (foreign.length > 0)
    printMessage(
      `${listSome(foreign)} ${foreign.length === 1 ? 'has' : 'have'} commits that these tables don't know. Unless another application made them, commits were lost`,
    )
  if (lost.size === 0) return
  throw new SettleAgainstDecisionError(
    `commits were lost: witness rows prove that ${listSome([...lost])} committed in another database. Nothing was changed. End the branches one transaction at a time. To treat these transactions as aborted anyway, add --against-decision`,
  )
}
