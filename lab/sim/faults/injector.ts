import { unreachable } from '../../../src/base/index.ts'
import { HEALTHY } from '../disk/conditions.ts'
import { Ambushes } from './ambushes.ts'
import type { FaultContext } from './context.ts'
import { badDisk, bitFlip, fullDisk, misdirect, slowDisk } from './disk-faults.ts'
import type { Fault, FaultAction } from './fault.ts'
import { copy, move, twin, wipe } from './log-faults.ts'
import { changeNetwork, cut, partition, reset, splitJoint, swallow } from './network-faults.ts'
import { addMember, demote, promote, removeMember, replaceMember, swapMember, transfer } from './operator-faults.ts'
import { blackout, crash, crashAt, pause, restart, wallJump } from './process-faults.ts'
import { reads } from './reads.ts'

/** Carries out the planned faults, and undoes each when its time is over. */
export class Injector {
  readonly #context: FaultContext
  readonly #faults: readonly Fault[]
  readonly #ambushes: Ambushes

  constructor(context: FaultContext, faults: readonly Fault[]) {
    this.#context = context
    this.#faults = faults
    this.#ambushes = new Ambushes(context, (fault) => this.#inject(fault))
  }

  start(): void {
    const { world, fleet } = this.#context
    for (const fault of this.#faults) {
      const { ambush, atMs } = fault
      world.after(atMs, () => (ambush === undefined ? this.#inject(fault) : this.#ambushes.lay(fault, ambush)))
    }
    fleet.raftChecks.onMoment = (...moment) => this.#ambushes.reached(...moment)
  }

  /** Undoes all faults, and starts every process that is down. */
  heal(): void {
    const { world, fleets, victims } = this.#context
    this.#context.healed = true
    world.network.heal()
    for (const node of fleets.flatMap(({ nodes }) => nodes)) {
      node.disk.conditions = HEALTHY
      node.disk.misdirectBy = undefined
      node.supervised = true
      node.process?.resume()
      node.start()
    }
    for (const victim of victims) {
      if (victim.disk !== undefined) victim.disk.conditions = HEALTHY
      world.process(victim.name)?.resume()
      victim.start()
    }
  }

  #inject({ id, log: number = 0, action }: Fault): void {
    const { world, healed, logsWorkload } = this.#context
    if (healed) return
    const log = logsWorkload?.logs.at(number)
    this.#context.log = log
    world.note('FAULT', () => `#${id} ${JSON.stringify({ ...action, log: log?.history.name })}`)
    world.mark(`fault ${action.kind}`)
    carryOut(this.#context, action)
  }
}

function carryOut(context: FaultContext, action: FaultAction): void {
  switch (action.kind) {
    case 'crash':
      return crash(context, action)
    case 'blackout':
      return blackout(context, action)
    case 'crashAt':
      return crashAt(context, action)
    case 'restart':
      return restart(context, action)
    case 'pause':
      return pause(context, action)
    case 'partition':
      return partition(context, action)
    case 'splitJoint':
      return splitJoint(context, action)
    case 'cut':
      return cut(context, action)
    case 'reset':
      return reset(context, action)
    case 'swallow':
      return swallow(context, action)
    case 'network':
      return changeNetwork(context, action)
    case 'slowDisk':
      return slowDisk(context, action)
    case 'badDisk':
      return badDisk(context, action)
    case 'fullDisk':
      return fullDisk(context, action)
    case 'bitFlip':
      return bitFlip(context, action)
    case 'misdirect':
      return misdirect(context, action)
    case 'reads':
      return reads(context, action)
    case 'transfer':
      return transfer(context, action)
    case 'addMember':
      return addMember(context, action)
    case 'removeMember':
      return removeMember(context, action)
    case 'demote':
      return demote(context, action)
    case 'promote':
      return promote(context, action)
    case 'replaceMember':
      return replaceMember(context, action)
    case 'swapMember':
      return swapMember(context, action)
    case 'wallJump':
      return wallJump(context, action)
    case 'wipe':
      return wipe(context)
    case 'twin':
      return twin(context)
    case 'copy':
      return copy(context, action)
    case 'move':
      return move(context, action)
    default:
      return unreachable(action)
  }
}
