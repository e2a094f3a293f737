import type { CrashableProcess, FaultContext } from './context.ts'
import type { ActionOf } from './fault.ts'

/** kill -9, or a power failure. */
export function crash(context: FaultContext, { target, death, downMs }: ActionOf<'crash'>): void {
  end(context, context.crashableProcess(target), death, downMs)
}

/** The power fails for all coordinators at once. */
export function blackout(context: FaultContext, { downMs }: ActionOf<'blackout'>): void {
  for (const { nodeId } of context.fleet.nodes) end(context, context.crashableProcess(nodeId), 'power', downMs)
}

/** The process dies at its nth use of a seam from now on: a timer, a message, the end of a turn or a disk operation. */
export function crashAt(context: FaultContext, { target, seam, uses, death, downMs }: ActionOf<'crashAt'>): void {
  const victim = context.crashableProcess(target)
  const process = victim?.process()
  if (process === undefined) return
  let left = uses
  process.trap = (used) => {
    if ((seam !== 'any' && used !== seam) || --left > 0) return
    process.trap = undefined
    if (!context.healed) end(context, victim, death, downMs)
  }
}

/** SIGTERM, and a new start after the process has ended. */
export function restart(context: FaultContext, { target, downMs }: ActionOf<'restart'>): void {
  const node = context.node(target)
  if (node === undefined) return context.victim(target)?.stop?.()
  if (node.process === undefined) return
  node.supervised = false
  node.stop()
  const startAgain = (): void => {
    if (node.process !== undefined) {
      context.until(100, startAgain)
      return
    }
    node.supervised = true
    node.start()
  }
  context.until(downMs, startAgain)
}

/** SIGSTOP and SIGCONT. */
export function pause(context: FaultContext, { target, forMs }: ActionOf<'pause'>): void {
  const process = context.crashableProcess(target)?.process()
  if (process === undefined) return
  process.pause()
  context.until(forMs, () => process.resume())
}

export function wallJump(context: FaultContext, { target, byMs }: ActionOf<'wallJump'>): void {
  context.crashableProcess(target)?.process()?.jumpWall(byMs)
}

function end(
  context: FaultContext,
  victim: CrashableProcess | undefined,
  death: 'killed' | 'power',
  downMs: number,
): void {
  const process = victim?.process()
  if (victim === undefined || process === undefined) return
  process.kill(death)
  context.until(downMs, () => victim.start())
}
