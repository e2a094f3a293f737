import { type RealVictim, realVictimsOf } from '../../lab/sim/crash-points/processes.ts'
import { type Way, waysOf } from '../../lab/sim/crash-points/ways.ts'
import { FAILPOINT_NAMES, FAILPOINTS, type FailpointName } from '../../src/base/index.ts'

/** A real process dies at a point, in one way. */
export interface Row {
  readonly point: FailpointName
  readonly victim: RealVictim
  readonly way: Way
}

/** Their data is on their own disks: no other process can finish what they began. */
const ALONE: readonly RealVictim[] = ['store', 'httpService']

/** The first victim of a point dies in each way, the others only restart, except for these: with a shared journal others vote as well. */
const IN_EACH_WAY: readonly RealVictim[] = ['sqlService']

/** Every point where real processes die, in each way: but a `kill -9` takes no written bytes away, so there is no `power`. */
export function realRows(): readonly Row[] {
  return FAILPOINT_NAMES.flatMap((point) =>
    realVictimsOf(point).flatMap((victim, nth) => {
      const ways = waysOf(FAILPOINTS[point]).filter(
        (way) => way !== 'power' && !(way === 'takeover' && ALONE.includes(victim)),
      )
      return (nth === 0 || IN_EACH_WAY.includes(victim) ? ways : (['restart'] as const)).map((way) => ({
        point,
        victim,
        way,
      }))
    }),
  )
}

export function nameOf({ point, victim, way }: Row): string {
  return `${point}, ${victim}, ${way}`
}
