import type { ComponentChildren } from 'preact'
import { usePage } from './context.ts'

interface ActionFormProps {
  /** The form's target, relative to the console's home page. */
  readonly path: string
  /** Sent together with the fields. */
  readonly body: object
  /** The confirmation phrase, which prevents a dangerous change by habit. */
  readonly words?: string
  readonly asksWhy?: boolean
  readonly button: string
  readonly isDangerous?: boolean
  /** Further fields. */
  readonly children?: ComponentChildren
}

/** A form that the page's script sends. It is hidden without a script. */
export function ActionForm({ path, body, words, asksWhy = true, button, isDangerous, children }: ActionFormProps) {
  return (
    <form class="order scripted" method="post" action={`${usePage().home}${path}`} data-body={JSON.stringify(body)}>
      {children}
      {asksWhy && (
        <label>
          Reason <input name="reason" placeholder="Stored with your name" maxLength={500} autocomplete="off" required />
        </label>
      )}
      {words !== undefined && (
        <label>
          <span>
            Type <strong>{words}</strong>
          </span>
          <input
            name="words"
            pattern={asPattern(words)}
            title={words}
            autocomplete="off"
            autocapitalize="none"
            required
          />
        </label>
      )}
      <button type="submit" class={isDangerous ? 'danger' : 'primary'}>
        {button}
      </button>
    </form>
  )
}

/** Browsers ignore an invalid pattern, and an escaped hyphen would make it one. */
function asPattern(words: string): string {
  return words.replace(/[\\^$.*+?()[\]{}|/]/g, '\\$&')
}

/** A change that an operator can unfold. */
export function Action({
  title,
  children,
}: {
  readonly title: ComponentChildren
  readonly children: ComponentChildren
}) {
  return (
    <details class="action">
      <summary>{title}</summary>
      {children}
    </details>
  )
}
