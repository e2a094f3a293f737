import { Option } from 'commander'
import { printLine, printLines, red } from '../../../base/terminal.ts'
import { type Meant, SettleAgainstDecisionError, SettleUnseenError } from '../../../coordinator/admin-api/index.ts'
import type { Deployment, DeploymentBranch } from '../../direct-databases/index.ts'
import { confirmPhrase } from '../confirmation.ts'
import { printMessage, report } from '../output.ts'
import { operatorName, overrideReason } from '../override-options.ts'
import { assertAllRead } from '../settle/orphans.ts'
import { printAnswer, unreadIn } from './in-doubt.ts'
import { HELP_GROUP, withDeployment } from './options.ts'
import { NOT_RECORDED, REASON_STORED_IN, type SettleFlags } from './settle.ts'

const LISTED_MAX = 1_000
const NAMED_MAX = 5

export function trustHistoryOption(): Option {
  return new Option('--trust-history', 'confirm that a failover lost no commit, so that recovery continues')
    .conflicts(['commit', 'abort', 'branch', 'withoutDecision'])
    .helpGroup(HELP_GROUP)
}

/** `settle --trust-history`: afterwards a missing commit row means an abort again. Refused if witness rows prove a loss. */
export function trustHistory(flags: SettleFlags, meant: Meant): Promise<void> {
  return withDeployment(flags, async (deployment) => {
    const before = await deployment.list(LISTED_MAX)
    if (!flags.json) printAnswer(before)
    if (before.tablesError !== undefined)
      throw new SettleUnseenError(`the decisions could not be read, so nothing was changed: ${before.tablesError}`)
    assertAllRead(unreadIn(before))
    const affected = before.branches.filter(({ verdict }) => verdict === 'otherHistory')
    if (meant !== 'againstDecision') await assertNoLoss(deployment, affected)
    if (!flags.json)
      printLine(red('\nEvery branch that is "otherHistory" will be rolled back, also in databases that you left out.'))
    const reason = await overrideReason(flags, 'trust the history', REASON_STORED_IN)
    await confirmPhrase(`${deployment.deciding.name} lost no commit`, flags.yes === true)
    await deployment.decisions.trustHistory()
    const trusted = { by: operatorName(flags), reason, atMs: Date.now() }
    report(flags, { trusted, before }, () =>
      printLines([
        red(
          `${new Date(trusted.atMs).toISOString()} history of ${deployment.deciding.name} trusted by ${trusted.by}: ${reason}`,
        ),
        `Running application processes now end those branches; so does: concordat settle TXID. ${NOT_RECORDED}`,
      ]),
    )
  })
}

async function assertNoLoss(deployment: Deployment, affected: readonly DeploymentBranch[]): Promise<void> {
  const { findLostCommits, txidsWith } = await import('../../direct-databases/index.ts')
  const lost = new Set(affected.filter(({ committedSiblings }) => committedSiblings?.length).map(({ txid }) => txid))
  const prepared = new Set(affected.map(({ txid }) => txid))
  for (const [name, compared] of await findLostCommits(deployment)) {
    if (compared.error !== undefined) throw compared.error
    for (const txid of txidsWith(compared, 'decisionLost')) lost.add(txid)
    // A transaction that has a prepared branch did not use that database alone.
    for (const txid of txidsWith(compared, 'maybeAlone')) if (prepared.has(txid)) lost.add(txid)
    if (txidsWith(compared, 'foreign').length > 0)
      printMessage(
        `${name} has commits that these tables don't know. Unless another application made them, commits were lost`,
      )
  }
  if (lost.size === 0) return
  const named = `${[...lost].slice(0, NAMED_MAX).join(', ')}${lost.size > NAMED_MAX ? ' …' : ''}`
  throw new SettleAgainstDecisionError(
    `commits were lost: witness rows prove that ${named} committed in another database. Nothing was changed. End the branches one transaction at a time. To treat these transactions as aborted anyway, add --against-decision`,
  )
}
