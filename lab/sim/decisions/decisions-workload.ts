import type { Txid } from '../../../src/base/index.ts'
import type { Resource } from '../../../src/databases/sql/index.ts'
import { Workload } from '../workload/workload.ts'
import { DecisionsApplication } from './decisions-application.ts'
import { decisionsResource } from './decisions-resource.ts'
import type { DecisionRecord } from './record.ts'

/**
 * Applications that only ask for decisions, through the production client and without databases. It measures the
 * kernel's speed, and tests everything that concerns only coordinators.
 */
export class DecisionsWorkload extends Workload {
  readonly #records = new Map<Txid, DecisionRecord>()
  readonly victims: readonly DecisionsApplication[] = Array.from(
    { length: this.size.applications },
    (_, index) => new DecisionsApplication(this, this.#records, index + 1),
  )

  resources(): readonly Resource<never>[] {
    return [decisionsResource(0, this.#records), decisionsResource(1, this.#records)]
  }

  unsettled(): readonly string[] {
    const reasons: string[] = []
    for (const application of this.victims) {
      const open = application.records.filter((record) => !record.settled)
      if (open.length > 0) reasons.push(`${application.name} waits for ${open.map(({ txid }) => txid).join(', ')}`)
    }
    return reasons
  }

  /** P1 and P3: every coordinator knows the outcomes that applications were told. */
  checkEnd(): void {
    for (const { txid, ended } of this.#records.values()) {
      if (ended[0] !== ended[1])
        this.world.fail('P1', `${txid} is ${ended[0]} in one database and ${ended[1]} in the other`)
    }
    for (const { nodeId, knowledge } of this.fleet.coordinators()) {
      for (const { txid, told } of this.#records.values()) {
        const { kind } = knowledge(txid)
        if (told !== undefined && kind !== told && kind !== 'forgotten') {
          this.world.fail('P3', `an application heard ${told} of ${txid}, and node ${nodeId} says ${kind}`)
        }
      }
    }
  }
}
