import type { BankUrls } from '../support/banks.support.ts'

/** What an application does over and over. */
export type Deed =
  /** Money and marks in every participant. */
  | 'transfer'
  /** The same without money: an operator will meddle with it. */
  | 'mark'
  /** The same, and the service votes abort. */
  | 'refused'
  /** The same, and the key-value store's rule forbids it. */
  | 'violated'
  /** The work of a call to one of the services fails. */
  | 'broken'
  /** The callback throws when all is done. */
  | 'thrown'
  /** As `transfer`, and one bank is reached through a service that joins. */
  | 'joined'
  /** As `transfer`, and in a service with its journal in its database. */
  | 'purse'
  /** One database and no other participant. */
  | 'lone'
  /** The key-value store and no other. */
  | 'loneStore'
  /** Asks for the outcome of an unknown transaction. */
  | 'ask'

/** Where everything is. */
export interface Places {
  readonly coordinators: readonly string[]
  readonly banks: BankUrls
  readonly ledger: string
  /** URLs of the instances of `seats`. */
  readonly seats: readonly string[]
  readonly savings: string
  /** URLs of the instances of `purse`. */
  readonly purse: readonly string[]
  /** In front of the bank `south`. */
  readonly desk: string
}

/** What the stage tells an application. */
export type Order = { readonly kind: 'work'; readonly deeds: readonly Deed[] } | { readonly kind: 'rest' }

export type Told = 'committed' | 'aborted' | 'unknown'

/** What an application tells the stage. */
export type News =
  | { readonly kind: 'ready' }
  /** `at`: every participant that has a part in it. */
  | { readonly kind: 'begun'; readonly txid: string; readonly deed: Deed; readonly at: readonly string[] }
  | { readonly kind: 'told'; readonly txid: string; readonly told: Told; readonly why: string }
  /** Everything that it began has ended. */
  | { readonly kind: 'resting' }

/** Signs the tickets of the application's calls to the service that joins. */
export const SECRET = 'the secret of the crash points'
