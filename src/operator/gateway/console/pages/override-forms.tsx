import type { BranchCard } from '../model/branch-card.ts'
import { HEURISTIC_OUTCOMES } from '../model/finding.ts'
import { pluralize } from '../model/format.ts'
import type { Approval, InDoubtView } from '../model/pages.ts'
import { Action, ActionForm } from './action-form.tsx'
import { Card, Command, ManualLink, Notice, TransactionLink, Untrusted } from './components.tsx'
import { usePage } from './context.ts'

const MEANS = {
  asDecided: '',
  againstDecision: ' against the decision',
  withoutDecision: ' without the decision',
} as const

/** The overrides available for a branch; the one that follows the decision comes first. */
export function OverrideForms({ card: { txid, branch, where, orders } }: { readonly card: BranchCard }) {
  return (
    <>
      {orders.map(({ action, mean, words, consequence, command }) => (
        <Action
          key={words}
          title={
            <span class={mean === 'asDecided' ? undefined : 'bad'}>
              {action === 'commit' ? 'Commit' : 'Roll back'} <Untrusted>{where}</Untrusted>
              {MEANS[mean]}
            </span>
          }
        >
          <p>{consequence}</p>
          <ActionForm
            path={`v1/transactions/${txid}/branches/${branch}/settle`}
            body={{ action, mean }}
            words={words}
            isDangerous={mean !== 'asDecided'}
            button={action === 'commit' ? 'Commit this branch' : 'Roll this branch back'}
          />
          <Command text={command} />
        </Action>
      ))}
    </>
  )
}

/** The form with which an operator acknowledges a branch that did not end as decided. */
export function Acknowledge({ txid }: { readonly txid: string }) {
  return (
    <Action title="Acknowledge">
      <ActionForm path={`v1/transactions/${txid}/acknowledge`} body={{}} button="Acknowledge" />
      <Command text={`concordat settle ${txid} --acknowledge`} />
    </Action>
  )
}

/** Transactions whose data an operator must check, and then acknowledge. */
export function Attention({
  transactions,
  isItsPage,
}: {
  readonly transactions: InDoubtView['attention']
  readonly isItsPage?: boolean
}) {
  const { mayOperate } = usePage().frame
  const subject = isItsPage ? 'This transaction' : pluralize(transactions.length, 'transaction')
  return (
    <Notice tone="bad" title={`${subject} may have left inconsistent data.`}>
      <ul class="lines">
        {transactions.map(({ txid, lines }) => (
          <li key={txid}>
            {!isItsPage && <TransactionLink txid={txid} />}
            {lines.map((line) => (
              <p key={line}>
                <Untrusted>{line}</Untrusted>
              </p>
            ))}
            {mayOperate && <Acknowledge txid={txid} />}
          </li>
        ))}
      </ul>
      <p class="quiet">
        Check the data and correct it. A transaction is reported until an operator acknowledges it.{' '}
        <ManualLink {...HEURISTIC_OUTCOMES} />
      </p>
    </Notice>
  )
}

/** Overrides that are waiting for approval. */
export function ApprovalList({ approvals }: { readonly approvals: readonly Approval[] }) {
  const { caller, mayOperate } = usePage().frame
  if (approvals.length === 0) return null
  return (
    <Card title="Waiting for approval">
      <ul class="lines">
        {approvals.map(({ code, by, txid, words, reason }) => (
          <li key={code}>
            <h3>
              <Untrusted>{by}</Untrusted> wants to <Untrusted>{words}</Untrusted>
            </h3>
            <p>
              {txid !== undefined && (
                <>
                  Transaction <TransactionLink txid={txid} />.{' '}
                </>
              )}
              Reason: “<Untrusted>{reason}</Untrusted>”
            </p>
            {caller === by && <p>You requested this override, so another operator must approve it.</p>}
            {mayOperate && caller !== by && (
              <ActionForm
                path={`v1/approvals/${code}`}
                body={{}}
                words={words}
                asksWhy={false}
                isDangerous
                button="Approve"
              />
            )}
            <p class="quiet small">{mayOperate && caller !== by ? 'Or' : 'To'} approve it in a terminal:</p>
            <Command text={`concordat settle --approve ${code}`} />
          </li>
        ))}
      </ul>
    </Card>
  )
}
