import { printLine, red } from '../../../base/terminal.ts'
import type { ForceAnswer, PendingApproval } from '../../../coordinator/admin-api/index.ts'
import { confirmPhrase } from '../confirmation.ts'
import type { CoordinatorFlags } from '../connection-options.ts'
import { askWithRetry, OVERRIDE_STEPS } from '../leader-requests.ts'
import { describeMs, printJson } from '../output.ts'
import { printForced } from './settle-output.ts'

export interface ApproveFlags extends CoordinatorFlags {
  readonly yes?: boolean
}

/**
 * Shows another operator's pending override, asks for confirmation, and approves it.
 *
 * @param show prints the evidence about a transaction
 */
export async function approve(code: string, flags: ApproveFlags, show: (txid: string) => Promise<void>): Promise<void> {
  const { json, yes } = flags
  const { orders: approvals } = await askWithRetry(flags, { method: 'approvals' })
  const pending = approvals.find((each) => each.code === code.toUpperCase())
  // If the code is unknown, the leader refuses and explains why.
  if (pending !== undefined) {
    if (!json) {
      if (pending.txid !== undefined) await show(pending.txid)
      printLine(red(`\n${describeApproval(pending)}`))
    }
    await confirmPhrase(pending.words, yes === true)
  }
  const answer = await askWithRetry(flags, { method: 'approve', code }, { steps: OVERRIDE_STEPS })
  if (json) printJson(answer)
  else if ('settlement' in answer) printForced(answer satisfies ForceAnswer)
  else printLine(`Done: ${pending?.words}. To see the members: concordat members list`)
}

/** Prints the overrides that are waiting for approval. */
export function printPendingApprovals(approvals: readonly PendingApproval[]): void {
  for (const pending of approvals) {
    printLine(red(describeApproval(pending)))
    printLine(
      `  Another operator can allow it for ${describeMs(pending.leftMs)}: concordat settle --approve ${pending.code}`,
    )
  }
  if (approvals.length > 0) printLine('')
}

function describeApproval({ by, words, txid, reason }: PendingApproval): string {
  return `${by} wants to ${words}${txid === undefined ? '' : ` (${txid})`}: ${reason}`
}
