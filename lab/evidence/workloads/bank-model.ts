/** In each database. */
export const ACCOUNTS = 100
export const OPENING_BALANCE = 1_000_000

/** Moves `amount` from an account in PostgreSQL to one in MariaDB. */
export interface Transfer {
  readonly id: string
  readonly accounts: readonly [number, number]
  readonly amount: number
}

/** What one database holds at the end. */
export interface Books {
  /** By account. */
  readonly balances: readonly number[]
  readonly entries: readonly { readonly transfer: string; readonly account: number; readonly amount: number }[]
}
