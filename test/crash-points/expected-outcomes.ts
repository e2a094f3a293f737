import { requiredOf } from '../../lab/sim/crash-points/ways.ts'
import type { RequiredOutcome } from '../../src/base/index.ts'
import type { Deed, News, Told } from './messages.ts'
import type { Taken } from './orders.ts'
import type { Row } from './rows.ts'

type Decided = 'committed' | 'aborted'

/** What the application said of one transaction. */
interface Entry {
  readonly deed: Deed
  readonly at: readonly string[]
  told: Told | undefined
}

/** The transactions of one row: what the application heard of them, to be held against what the participants have. */
export class ExpectedOutcomes {
  readonly #entries = new Map<string, Entry>()
  /** A hand was in it: it may have ended differently here and there. */
  readonly excused = new Set<string>()

  hear(news: News): void {
    if (news.kind === 'begun') this.#entries.set(news.txid, { deed: news.deed, at: news.at, told: undefined })
    if (news.kind !== 'told') return
    const entry = this.#entries.get(news.txid)
    if (entry !== undefined) entry.told = news.told
  }

  get txids(): readonly string[] {
    return [...this.#entries.keys()]
  }

  /**
   * P1, P3 and what was told, for every transaction of the row, and the row's outcome for the one that was at the
   * point.
   *
   * @param before what the coordinators knew of that one when the process died
   * @returns what is wrong
   */
  audit(
    row: Row,
    { txid }: Taken,
    before: Decided | undefined,
    booked: ReadonlyMap<string, ReadonlySet<string>>,
  ): readonly string[] {
    const faults: string[] = []
    for (const [each, { at, told, deed }] of this.#entries) {
      if (this.excused.has(each)) continue
      const found = at.filter((name) => booked.get(name)?.has(each) === true)
      const missing = at.filter((name) => !found.includes(name))
      if (found.length > 0 && missing.length > 0) faults.push(`${each} (${deed}) is in ${found} and not in ${missing}`)
      if (told === 'committed' && missing.length > 0) faults.push(`${each} was told committed and is not in ${missing}`)
      if (told === 'aborted' && found.length > 0) faults.push(`${each} was told aborted and is in ${found}`)
      const wrong = each === txid ? wrongEnd(requiredOf(row), before, found.length > 0 ? 'committed' : 'aborted') : ''
      if (wrong !== '') faults.push(`${each} (${deed}), at the point, ${wrong}`)
    }
    return faults
  }
}

function wrongEnd(required: RequiredOutcome, before: Decided | undefined, end: Decided): string {
  if (required === 'commit' && end !== 'committed') return 'had to commit and is aborted'
  if (required === 'abort' && end !== 'aborted') return 'had to abort and is committed'
  if (required === 'decided' && before === undefined) return 'was not decided'
  return required === 'decided' && end !== before ? `was ${before} and is ${end}` : ''
}
