import { Refused } from '../workflows/saga/index.ts'
import { hasMoney } from './participant-processes.ts'

/** Who pays for which booking. */
interface Payment {
  readonly booking: string
  readonly account: number
}

/** Calls the card company, whose charges are no part of a transaction. */
export class CardCompany {
  readonly #url: string

  constructor({ url }: { readonly url: string }) {
    this.#url = url
  }

  /** @throws Refused when the card is declined */
  async charge(key: string, { booking, account }: Payment, signal: AbortSignal): Promise<void> {
    const declined = hasMoney(account) ? '' : '&declined'
    const { ok, status } = await this.#ask('PUT', key, `booking=${booking}${declined}`, signal)
    if (status === 402) throw new Refused(`the card of account ${account} was declined`)
    if (!ok) throw new Error(`the card company answered ${status}`)
  }

  async refund(key: string, { booking }: Payment, signal: AbortSignal): Promise<void> {
    const { ok, status } = await this.#ask('DELETE', key, `booking=${booking}`, signal)
    if (!ok) throw new Error(`the card company answered ${status}`)
  }

  #ask(method: string, key: string, query: string, signal: AbortSignal): Promise<Response> {
    return fetch(`${this.#url}/${encodeURIComponent(key)}?${query}`, { method, signal })
  }
}
