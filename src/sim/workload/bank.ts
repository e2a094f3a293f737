import type { Prng } from '../../base/index.ts'
import type { FleetView } from '../kernel/workload.ts'
import type { SimWorld } from '../kernel/world.ts'
import type { Oracle } from '../oracle/index.ts'
import type { BankOperation } from './operation.ts'
import type { Place } from './place.ts'

/** The part of the bank that its applications use. */
export interface Bank {
  readonly world: SimWorld
  readonly fleet: FleetView
  readonly oracle: Oracle
  readonly places: readonly Place[]
  /** False when no new operations should begin. */
  readonly isLoading: boolean
  /** Whether the workload has no faults of its own, so no application exits by itself. */
  readonly isCalm: boolean
  /** The average pause between two operations of one application. */
  readonly pauseMs: number
  readonly nextOperation: (random: Prng) => BankOperation
  /** An audit has committed and saw `sum`. */
  audited(txid: string, sum: number): void
  /** Counts something for the report. */
  count(what: string): void
}
