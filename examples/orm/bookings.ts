/** What each example does with its ORM, in PostgreSQL and in MySQL or MariaDB: a table `bookings (id int primary key, who varchar(40))`. */
export interface Bookings {
  /** Writes one row. */
  add(id: number, who: string): Promise<unknown>
  /** Writes one row in a transaction of the ORM's own, which `fail` leaves by throwing. */
  addNested(id: number, who: string, fail?: Error): Promise<unknown>
  /** Runs `work` in a transaction of the ORM's own. `trx` is what `send`, `once`, `begin` and `tell` take as `{ transaction: trx }`. */
  transaction(work: (trx: object) => Promise<unknown>): Promise<unknown>
  /** The guest of a booking. */
  who(id: number): Promise<string | undefined>
  /** Closes the ORM. The pool is the caller's. */
  close(): Promise<unknown>
}
