import type { BranchCard } from '../model/branch-card.ts'
import type { Approval } from '../model/pages.ts'
import { Action, ActionForm } from './action-form.tsx'
import { Card, Command, TransactionLink, Untrusted } from './components.tsx'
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
    </Action>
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
