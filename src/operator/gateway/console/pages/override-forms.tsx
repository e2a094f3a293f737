import type { BranchCard, Order } from '../model/branch-card.ts'
import type { Approval } from '../model/pages.ts'
import { Command, Given, type Place } from './components.tsx'

interface OrderFormProps {
  /** Where the order goes, from the console's first page. */
  readonly path: string
  readonly body: object
  /** What must be typed; undefined: nothing. */
  readonly words?: string
  readonly asksWhy: boolean
  readonly button: string
}

/** A form that the page's script sends. Without a script it is hidden, and the command stands beside it. */
function OrderForm({ home, path, body, words, asksWhy, button }: OrderFormProps & Pick<Place, 'home'>) {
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

/** The browser compares what is typed. */
function asPattern(words: string): string {
  return words.replace(/[\\^$.*+?()[\]{}|/-]/g, '\\$&')
}

/** What an operator can order for a branch, as decided first. */
export function Orders({
  card: { txid, branch, where, orders },
  home,
}: { readonly card: BranchCard } & Pick<Place, 'home'>) {
  return (
    <>
      {orders.map(({ action, mean, words, consequence, command }: Order) => (
        <details key={words} class={mean === 'asDecided' ? 'by-hand' : 'by-hand bad'}>
          <summary>
            {action === 'commit' ? 'Commit' : 'Roll back'} <Given>{where}</Given>
            {mean === 'againstDecision' && ' against the decision'}
            {mean === 'withoutDecision' && ' without the decision'}
          </summary>
          <p>{consequence}</p>
          <OrderForm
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

/** Someone has dealt with a branch that did not end as decided. */
export function Acknowledge({ txid, home }: { readonly txid: string } & Pick<Place, 'home'>) {
  return (
    <details class="by-hand">
      <summary>Acknowledge</summary>
      <OrderForm home={home} path={`v1/transactions/${txid}/acknowledge`} body={{}} asksWhy button="Acknowledge" />
    </details>
  )
}

/** Orders of other operators that wait for a second person. */
export function Approvals({
  approvals,
  caller,
  mayOperate,
  home,
}: {
  readonly approvals: readonly Approval[]
  readonly caller: string | undefined
  readonly mayOperate: boolean
} & Pick<Place, 'home'>) {
  if (approvals.length === 0) return null
  return (
    <section>
      <h2>Waits for a second person</h2>
      {approvals.map(({ code, by, txid, words, reason }) => (
        <article key={code}>
          <h3>
            <Given>{by}</Given> wants to <Given>{words}</Given>
          </h3>
          <p>
            {txid !== undefined && (
              <>
                Transaction <a href={`${home}transactions/${txid}`}>{txid}</a>.{' '}
              </>
            )}
            Reason: “<Given>{reason}</Given>”
          </p>
          {caller === by && <p>You gave this order, so another operator must allow it.</p>}
          {mayOperate && caller !== by && (
            <OrderForm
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
