import { printLine, red } from '../../../base/terminal.ts'
import type { ForceAnswer, PendingApproval } from '../../../coordinator/admin-api/index.ts'
import { confirmWords } from '../confirmation.ts'
import type { CoordinatorFlags } from '../connection-options.ts'
import { insist, ORDER_STEPS } from '../leader-requests.ts'
import { describeMs, printJson } from '../output.ts'
import { printForced } from './settle-output.ts'

export interface ApproveFlags extends CoordinatorFlags {
  readonly yes?: boolean
}

/**
 * Lets a second person see an order of another one, type what it does, and have it carried out.
 *
 * @param show prints the evidence about a transaction
 */
export async function approve(code: string, flags: ApproveFlags, show: (txid: string) => Promise<void>): Promise<void> {
  const { json, yes } = flags
  const { orders } = await insist(flags, { method: 'approvals' })
  const order = orders.find((each) => each.code === code.toUpperCase())
  // Without it the leader refuses, and says why.
  if (order !== undefined) {
    if (!json) {
      if (order.txid !== undefined) await show(order.txid)
      printLine(red(`\n${describeOrder(order)}`))
    }
    await confirmWords(order.words, yes === true)
  }
  const answer = await insist(flags, { method: 'approve', code }, { steps: ORDER_STEPS })
  if (json) printJson(answer)
  else if ('settlement' in answer) printForced(answer satisfies ForceAnswer)
  else printLine(`Done: ${order?.words}. To see the members: concordat members list`)
}

/** Prints the orders that wait for a second person. */
export function printWaiting(orders: readonly PendingApproval[]): void {
  for (const order of orders) {
    printLine(red(describeOrder(order)))
    printLine(
      `  Another operator can allow it for ${describeMs(order.leftMs)}: concordat settle --approve ${order.code}`,
    )
  }
  if (orders.length > 0) printLine('')
}

function describeOrder({ by, words, txid, reason }: PendingApproval): string {
  return `${by} wants to ${words}${txid === undefined ? '' : ` (${txid})`}: ${reason}`
}
