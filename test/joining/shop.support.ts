import { afterAll, beforeAll, beforeEach, expect, onTestFinished } from 'vitest'
import { NEVER_MS } from '../../lab/support/base/never.ts'
import { SECRET } from '../../lab/support/joined-call.ts'
import { silentLogger } from '../../src/base/index.ts'
import { Concordat } from '../../src/client/index.ts'
import type { Joining } from '../../src/participant/joining/index.ts'
import { joiningOf, LoneCoordinator, Places } from './joining.support.ts'

/**
 * Gives each test of the enclosing suite an empty database, a caller and a service that joins, all in this process.
 * Nothing times out, so no deadline can do the work of a rollback or a cancellation.
 */
export class Shop {
  places!: Places
  fleet!: LoneCoordinator
  stock!: Places['stock']
  concordat!: Concordat
  joins!: Joining

  constructor() {
    beforeAll(async () => {
      this.places = await Places.start()
      this.fleet = await LoneCoordinator.start(this.places)
      this.stock = this.places.stock
    })
    afterAll(async () => {
      await this.fleet.stop()
      await this.places.close()
    })
    beforeEach(async () => {
      await this.places.clear()
      this.concordat = new Concordat({ coordinators: this.fleet.addresses, secret: SECRET, timeoutMs: NEVER_MS })
      onTestFinished(() => this.concordat.close())
      this.joins = await this.service()
    })
  }

  /** Starts a service. With its own logger, it emits no process warnings. */
  readonly service = (): Promise<Joining> =>
    joiningOf(this.fleet, { resources: [this.stock], timeoutMaxMs: NEVER_MS, logger: { ...silentLogger } })

  readonly note = (what: string) => this.stock.query('insert into entries values ($1)', [what])

  readonly expectEntries = async (...entries: string[]): Promise<void> => {
    await this.places.quiet()
    expect(await this.places.entries()).toEqual(entries)
  }
}
