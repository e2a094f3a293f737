import { pluralize } from './format.ts'
import type { Page, View } from './pages.ts'

/** A tab's title: it shows what is wrong while the tab is in the background. */
export function titleOf({ view, frame }: Page): string {
  return `${headlineOf(view)} · ${frame.subject} · Concordat`
}

function headlineOf(view: View): string {
  switch (view.kind) {
    case 'overview':
      return view.findings[0]?.text.replace(/\.$/, '') ?? ''
    case 'in-doubt':
      return view.old.length === 0 ? 'In doubt' : `${pluralize(view.old.length, 'branch')} in doubt`
    case 'transaction':
      return `Transaction ${view.txid.slice(-6)}`
    case 'saga':
      return `${view.name} ${view.id}`
    default:
      return view.kind[0]!.toUpperCase() + view.kind.slice(1)
  }
}
