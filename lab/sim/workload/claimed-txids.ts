import { silentLogger, type Txid } from '../../../src/base/index.ts'
import { type RemoteCoordinators, TxidSource } from '../../../src/client/index.ts'
import type { Process } from '../kernel/process.ts'
import type { Workload } from './workload.ts'

/** How long a transaction waits for its claim before it is dropped. */
const CLAIM_MS = 5_000

/** Txids for applications that send requests without `Concordat`. The production client makes and claims them. */
export class ClaimedTxids {
  readonly #workload: Workload
  readonly #process: Process
  readonly #source: TxidSource

  constructor(workload: Workload, process: Process, coordinators: RemoteCoordinators) {
    const { clock, randomFill } = process
    this.#workload = workload
    this.#process = process
    this.#source = new TxidSource({ coordinators, clock, randomFill, logger: silentLogger })
  }

  /** Calls `begin` when branches of a new txid may be prepared; never if its claim fails, or the load ends first. */
  next(begin: (txid: Txid) => void): void {
    const { txid, issuer } = this.#source.next()
    if (issuer === undefined || issuer.isClaimed(txid)) return begin(txid)
    void issuer.claim(txid, CLAIM_MS).then((refusal) => {
      if (refusal === undefined && this.#process.alive && this.#workload.isLoading) begin(txid)
    })
  }
}
