import type { SimWorld } from '../kernel/world.ts'

/** What a caller or a database may show about a transaction. */
type Fact = 'committed' | 'aborted'

/**
 * Knows the truth without the decision tables: a transaction is committed if and only if its deciding branch has committed, durably on
 * its server. Every branch (P1) and every answer (P8) must agree, whether it comes before or after that commit.
 */
export class DecidingOracle {
  /** The transactions that broke a promise within a documented limit. */
  readonly excused = new Set<string>()
  readonly #world: SimWorld
  readonly #committed = new Set<string>()
  /** The first sign of an abort. */
  readonly #aborts = new Map<string, readonly [check: string, what: string]>()
  readonly #limits: ((txid: string) => boolean)[] = []

  constructor(world: SimWorld) {
    this.#world = world
  }

  isCommitted(txid: string): boolean {
    return this.#committed.has(txid)
  }

  decided(txid: string): void {
    this.#committed.add(txid)
    const abort = this.#aborts.get(txid)
    if (abort !== undefined) this.#violated(txid, abort[0], `${txid} commits, but ${abort[1]}`)
  }

  branchEnded(txid: string, database: string, how: Fact): void {
    this.#observe(txid, how, 'P1', `its branch in ${database} is ${how}`)
  }

  answered(txid: string, replica: string, answer: string): void {
    this.#world.mark(`deciding: answer ${answer}`)
    if (answer === 'committed' || answer === 'aborted')
      this.#observe(txid, answer, 'P8', `${replica} answered ${answer}`)
  }

  /** Nothing is promised for the transactions that match, unless they are committed by now. */
  excuse(matches: (txid: string) => boolean): void {
    const committed = new Set(this.#committed)
    this.#limits.push((txid) => !committed.has(txid) && matches(txid))
  }

  #observe(txid: string, fact: Fact, check: string, what: string): void {
    if (fact === 'aborted' && !this.#aborts.has(txid)) this.#aborts.set(txid, [check, what])
    if ((fact === 'committed') === this.isCommitted(txid)) return
    this.#violated(txid, check, `${txid} is ${fact === 'committed' ? 'not ' : ''}committed, but ${what}`)
  }

  #violated(txid: string, check: string, what: string): void {
    if (!this.#limits.some((matches) => matches(txid))) return this.#world.fail(check, what)
    this.excused.add(txid)
    this.#world.mark('deciding: a documented limit breaks a promise')
  }
}
