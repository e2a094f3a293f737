import { type DiskConditions, HEALTHY } from '../disk/conditions.ts'
import { flipBits } from '../disk/damage.ts'
import type { FaultContext } from './context.ts'
import type { ActionOf, FaultTarget } from './fault.ts'

export function slowDisk(context: FaultContext, { target, latencyMs, forMs }: ActionOf<'slowDisk'>): void {
  change(context, target, { latencyMs, jitterMs: latencyMs }, forMs)
}

export function badDisk(context: FaultContext, { target, writeError, readError, forMs }: ActionOf<'badDisk'>): void {
  change(context, target, { writeError, readError }, forMs)
}

export function fullDisk(context: FaultContext, { target, roomBytes, forMs }: ActionOf<'fullDisk'>): void {
  const disk = context.disk(target)
  if (disk !== undefined) change(context, target, { capacityBytes: disk.usedBytes + roomBytes }, forMs)
}

/** Bit rot: durable bits change. */
export function bitFlip(context: FaultContext, { target, bits, seed }: ActionOf<'bitFlip'>): void {
  const node = context.node(target)
  if (node === undefined || !context.atlas.mayDamage(node)) return
  context.atlas.noteDamage(node)
  const where = flipBits(node.disk, '/data', bits, seed)
  context.world.note(node.name, () => `bits rot: ${where.join(', ')}`)
  if (where.length > 0) context.world.mark('bits rotted')
}

/** The next durable write overwrites older records, and the disk reports success. */
export function misdirect(context: FaultContext, { target, byBytes }: ActionOf<'misdirect'>): void {
  const node = context.node(target)
  if (node === undefined || !context.atlas.mayDamage(node)) return
  context.atlas.noteDamage(node)
  node.disk.misdirectBy = -byBytes
  node.disk.onMisdirected = (path, from, to) => {
    context.world.mark('write misdirected')
    context.world.note(node.name, `a write to ${path} lands at ${to} instead of ${from}`)
    // From now on the node is damaged, in whichever run it is.
    context.atlas.noteDamage(node)
  }
}

function change(context: FaultContext, target: FaultTarget, conditions: Partial<DiskConditions>, forMs: number): void {
  const disk = context.disk(target)
  if (disk === undefined) return
  disk.conditions = { ...HEALTHY, ...conditions }
  context.until(forMs, () => {
    disk.conditions = HEALTHY
  })
}
