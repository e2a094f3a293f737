import type { BranchCard, BranchOverride } from '../model/branch-card.ts'
import type { Approval } from '../model/pages.ts'
import { Command, type PageContext, Untrusted } from './components.tsx'

interface OverrideFormProps {
  /** The form's target, relative to the console's home page. */
  readonly path: string
  readonly body: object
  /** The confirmation phrase; undefined if none is required. */
  readonly words?: string
  readonly asksWhy: boolean
  readonly button: string
}

/**
 * A form that the page's script sends. Without a script it is hidden, and the equivalent command is shown next to it.
 */
function OverrideForm({ home, path, body, words, asksWhy, button }: OverrideFormProps & Pick<PageContext, 'home'>) {
  return (
    <form class="order" method="post" action={`${home}${path}`} data-body={JSON.stringify(body)}>
      {asksWhy && (
        <label>
          Reason <input name="reason" maxLength={500} autocomplete="off" required />
        </label>
      )}
      {words !== undefined && (
        <label>
          <span>
            Type <strong>{words}</strong>
          </span>
          <input name="words" pattern={asPattern(words)} title={words} autocomplete="off" required />
        </label>
      )}
      <button type="submit">{button}</button>
    </form>
  )
}

/** Escapes the phrase for the `pattern` attribute, so that the browser validates the input. */
function asPattern(words: string): string {
  return words.replace(/[\\^$.*+?()[\]{}|/-]/g, '\\$&')
}

/** The overrides available for a branch; the one that follows the decision comes first. */
export function OverrideForms({
  card: { txid, branch, where, orders },
  home,
}: { readonly card: BranchCard } & Pick<PageContext, 'home'>) {
  return (
    <>
      {orders.map(({ action, mean, words, consequence, command }: BranchOverride) => (
        <details key={words} class={mean === 'asDecided' ? 'by-hand' : 'by-hand bad'}>
          <summary>
            {action === 'commit' ? 'Commit' : 'Roll back'} <Untrusted>{where}</Untrusted>
            {mean === 'againstDecision' && ' against the decision'}
            {mean === 'withoutDecision' && ' without the decision'}
          </summary>
          <p>{consequence}</p>
          <OverrideForm
            home={home}
            path={`v1/transactions/${txid}/branches/${branch}/settle`}
            body={{ action, mean }}
            words={words}
            asksWhy
            button={action === 'commit' ? 'Commit this branch' : 'Roll this branch back'}
          />
          <p class="quiet">The same in a terminal:</p>
          <Command text={command} />
        </details>
      ))}
    </>
  )
}

/** The form with which an operator acknowledges a branch that did not end as decided. */
export function Acknowledge({ txid, home }: { readonly txid: string } & Pick<PageContext, 'home'>) {
  return (
    <details class="by-hand">
      <summary>Acknowledge</summary>
      <OverrideForm home={home} path={`v1/transactions/${txid}/acknowledge`} body={{}} asksWhy button="Acknowledge" />
    </details>
  )
}

/** Overrides that are waiting for approval. */
export function ApprovalList({
  approvals,
  caller,
  mayOperate,
  home,
}: {
  readonly approvals: readonly Approval[]
  readonly caller: string | undefined
  readonly mayOperate: boolean
} & Pick<PageContext, 'home'>) {
  if (approvals.length === 0) return null
  return (
    <section>
      <h2>Waits for a second person</h2>
      {approvals.map(({ code, by, txid, words, reason }) => (
        <article key={code}>
          <h3>
            <Untrusted>{by}</Untrusted> wants to <Untrusted>{words}</Untrusted>
          </h3>
          <p>
            {txid !== undefined && (
              <>
                Transaction <a href={`${home}transactions/${txid}`}>{txid}</a>.{' '}
              </>
            )}
            Reason: “<Untrusted>{reason}</Untrusted>”
          </p>
          {caller === by && <p>You gave this order, so another operator must allow it.</p>}
          {mayOperate && caller !== by && (
            <OverrideForm
              home={home}
              path={`v1/approvals/${code}`}
              body={{}}
              words={words}
              asksWhy={false}
              button="Allow it"
            />
          )}
          <p class="quiet">The same in a terminal:</p>
          <Command text={`concordat settle --approve ${code}`} />
        </article>
      ))}
    </section>
  )
}
