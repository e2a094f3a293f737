import type { Transaction } from '../../../src/client/index.ts'
import { Refused, type Saga } from '../../../src/workflows/saga/index.ts'
import type { Effect, Part, Plan } from './generated-plan.ts'

/** What generated sagas do to their databases and to a bank. */
export interface Effects {
  /** Adds a row to a database, in the running transaction. */
  add(saga: Saga, place: number, row: EffectRow, tx: Transaction): Promise<unknown>
  /** Charges at most once for each key. */
  pay(saga: Saga, key: string): Promise<unknown>
  refund(saga: Saga, key: string): Promise<unknown>
}

export interface EffectRow {
  /** The order over all databases. */
  readonly at: number
  readonly saga: string
  readonly step: string
  readonly what: Effect['what']
}

/** Runs the sagas that plans describe. */
export class GeneratedSagas {
  readonly #effects: Effects
  /** The actions that were already attempted. An action fails or is refused only at its first attempt. */
  readonly #tried = new Set<string>()
  #count = 0

  constructor(effects: Effects) {
    this.#effects = effects
  }

  readonly run = async (saga: Saga, { parts, refuses }: Plan): Promise<void> => {
    for (const beside of parts) await Promise.all(beside.map((part) => this.#run(saga, part)))
    if (refuses) throw new Refused('the function says no')
  }

  async #run(saga: Saga, part: Part): Promise<unknown> {
    const { kind, name, undo } = part
    const note =
      (what: Effect['what'], step = name) =>
      // Compensations and confirmations get the result before the transaction.
      (...given: unknown[]) =>
        this.#note(saga, part, { step, what }, given.at(-1) as Transaction)
    const undoing = (step: string) => (undo ? { compensate: note('undo', step) } : {})
    switch (kind) {
      case 'step':
        return saga.step(name, note('do'), undoing(name))
      case 'reservation':
        return saga.tcc(name, { try: note('do'), confirm: note('confirm'), cancel: note('undo') })
      case 'event':
        return saga.event(name)
      case 'pause':
        return saga.sleep(5, name)
      case 'call':
        return this.#pay(saga, part)
      case 'declined': {
        const decline = async (tx: Transaction): Promise<void> => {
          if (this.#isFirst(`${saga.id} ${name}`)) throw new Refused('taken')
          await note('do')(tx)
        }
        const instead = `${name} instead`
        return saga
          .step(name, decline, undoing(name))
          .catch(() => saga.step(instead, note('do', instead), undoing(instead)))
      }
    }
  }

  #pay(saga: Saga, { name, undo, stumbles }: Part): Promise<unknown> {
    const send = async (what: 'pay' | 'refund', key: string): Promise<void> => {
      await this.#effects[what](saga, key)
      // The money has moved, but the response is lost.
      if (stumbles && this.#isFirst(`${key} ${what}`)) throw new Error('the answer was lost')
    }
    const refund = undo ? { compensate: (_: unknown, { key }: { key: string }) => send('refund', key) } : {}
    return saga.call(name, ({ key }) => send('pay', key), refund)
  }

  async #note(saga: Saga, part: Part, effect: Pick<Effect, 'step' | 'what'>, tx: Transaction): Promise<void> {
    for (const place of part.places) {
      this.#count += 1
      await this.#effects.add(saga, place, { at: this.#count, saga: saga.id, ...effect }, tx)
    }
    const isFirst = part.stumbles && this.#isFirst(`${saga.id} ${effect.step} ${effect.what}`)
    if (isFirst) throw new Error('the database was busy')
  }

  #isFirst(what: string): boolean {
    const isFirst = !this.#tried.has(what)
    this.#tried.add(what)
    return isFirst
  }
}
