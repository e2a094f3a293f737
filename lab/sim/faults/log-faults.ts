import type { LogsWorkload } from '../logs/logs-workload.ts'
import type { SimLog } from '../logs/sim-log.ts'
import type { FaultContext } from './context.ts'
import type { ActionOf } from './fault.ts'

/** How soon a copy or the lifting of a guard is tried again. */
const RETRY_MS = 7

/** A fleet loses all its directories, and restarts empty at the same addresses. */
export function wipe({ log, logsWorkload }: FaultContext): void {
  if (log === undefined || logsWorkload === undefined) return
  logsWorkload.logs.lose(log)
  logsWorkload.logs.start(undefined, (successor) => moveAll(logsWorkload, log, successor))
}

/** Another fleet with the same cluster name starts on the same databases. */
export function twin({ logsWorkload }: FaultContext): void {
  logsWorkload?.logs.start(undefined, () => {})
}

/** The directories of a fleet are copied as soon as the model's assumptions allow it, and started later. */
export function copy(context: FaultContext, action: ActionOf<'copy'>): void {
  const { world, log, logsWorkload } = context
  if (log === undefined || logsWorkload === undefined) return
  const { logs } = logsWorkload
  const { guarded, replaces, startMs, liftMs } = action
  const attempt = (): void => {
    if (!logs.running.includes(log)) return
    const taken = logs.copy(log, guarded)
    if (taken === undefined) return context.until(RETRY_MS, attempt)
    context.until(startMs, () => {
      if (replaces && logs.running.includes(log)) logs.lose(log)
      world.mark(`${guarded ? 'recovered' : 'raw'} copy starts ${replaces ? 'instead of' : 'beside'} its original`)
      logs.start(taken, (started) => {
        if (replaces) moveAll(logsWorkload, log, started)
        if (guarded && liftMs !== undefined) context.until(liftMs, () => liftGuard(context, started))
      })
    })
  }
  attempt()
}

/** An application's addresses lead to another log. Before that, it gets no answers for `blindMs`. */
export function move(context: FaultContext, { application: number, blindMs }: ActionOf<'move'>): void {
  const { world, log, logsWorkload } = context
  const application = logsWorkload?.applications[number % logsWorkload.applications.length]
  if (log === undefined || application === undefined || application.log === log) return
  const hosts = application.log.fleet.nodes.map(({ host }) => host)
  for (const host of hosts) world.network.block(host, application.host)
  context.until(blindMs, () => {
    if (logsWorkload?.logs.running.includes(log) === true) application.moveTo(log)
    for (const host of hosts) world.network.unblock(host, application.host)
  })
}

function moveAll({ applications }: LogsWorkload, from: SimLog, to: SimLog): void {
  for (const application of applications) if (application.log === from) application.moveTo(to)
}

function liftGuard(context: FaultContext, log: SimLog): void {
  const { world } = context
  const { process, server } = log.fleet.leader ?? {}
  if (process === undefined || server === undefined) return context.until(10 * RETRY_MS, () => liftGuard(context, log))
  world.dispatch(process, () =>
    server.coordinator.liftGuard('the operator has looked', (isLifted) => isLifted && world.mark('guard lifted')),
  )
}
