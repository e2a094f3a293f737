import { pluralize } from './format.ts'
import type { Page } from './pages.ts'

/** A tab's title: it shows what is wrong while the tab is in the background. */
export function titleOf(page: Page): string {
  return `${headlineOf(page)} · ${page.frame.cluster}`
}

function headlineOf(page: Page): string {
  switch (page.kind) {
    case 'now':
      return page.findings[0]?.level === 'ok' ? 'All is well' : (page.findings[0]?.text ?? '')
    case 'in-doubt':
      if (!page.isKnown) return 'In doubt'
      return page.old.length === 0 ? 'Nothing in doubt for long' : `${pluralize(page.old.length, 'branch')} in doubt`
    case 'transaction':
      return `Transaction ${page.txid.slice(-6)}`
    case 'by-hand':
      return 'Done by hand'
    case 'fleet':
      return 'Fleet'
  }
}
