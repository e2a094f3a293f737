import type { BranchId, Clock, Logger, Txid } from '../../base/index.ts'
import type { CoordinatorClient } from '../../protocol/index.ts'
import { Background } from '../background.ts'
import { Finisher } from '../commit/finisher.ts'

/** The clock and the background work that all joined calls of a process share. */
export class JoinedWork {
  readonly clock: Clock
  readonly logger: Logger
  readonly background: Background

  constructor(clock: Clock, random: () => number, logger: Logger) {
    this.clock = clock
    this.logger = logger
    this.background = new Background({ clock, random, logger })
  }

  /** Creates the finisher for one database: it ends branches as decided and sends the ACKs to `coordinators`. */
  finisher(coordinators: Pick<CoordinatorClient, 'abort' | 'ack'>): Finisher {
    const { background, clock, logger } = this
    return new Finisher({ coordinators, background, clock, logger })
  }
}

/** A database in which this process takes part in its callers' transactions. */
export interface JoinedResource {
  /** The name under which the coordinators ask this process for votes. */
  readonly participant: string
  readonly finisher: Finisher
  ack(txid: Txid, branches: readonly BranchId[]): void
}
