// Divides a campaign's programs into rounds.
import { Prng } from '../../src/base/prng.ts'
import type { AnyFocus } from './families.ts'
import { generateRound, ISOLATED_HAZARDS } from './generate.ts'
import type { AnyCell, Cell } from './matrix.ts'
import type { Hazard } from './program.ts'
import { isScenarioHazard, SCENARIOS } from './scenarios/operations.ts'

export interface Extent extends AnyFocus {
  readonly cells: readonly AnyCell[]
  /** The seed of each cell's first round. Further rounds take the following seeds. */
  readonly seed: number
  /** The number of programs, in all cells together. */
  readonly count: number
  /** How many rounds have one of the `ISOLATED_HAZARDS`. Default: none. */
  readonly isolatedRounds?: number
}

/** The arguments of `generateAnyRound`. */
export interface ScheduledRound extends AnyFocus {
  readonly cell: AnyCell
  readonly seed: number
  readonly count: number
}

/** With this share, 100,000 programs have each isolated hazard in about seven cells. */
export const PROGRAMS_PER_ISOLATED_ROUND = 250

const ROUND_PROGRAMS_MAX = 300
/** In how many random programs an isolated round has its hazard, or each form of it. Some of them take seconds. */
const REPEATS = 3

/** The rounds of adjacent cells follow each other, and the isolated ones come last. */
export function schedule(extent: Extent): ScheduledRound[] {
  const isolated = isolatedRounds(extent)
  const count = isolated.reduce((rest, round) => rest - round.count, extent.count)
  return [...evenRounds({ ...extent, count }), ...isolated]
}

function evenRounds({ cells, count, seed, only }: Extent): ScheduledRound[] {
  const perCell = Math.ceil(count / cells.length / ROUND_PROGRAMS_MAX)
  const total = perCell * cells.length
  return Array.from({ length: total }, (_, index) => ({
    cell: cells[Math.floor(index / perCell)]!,
    seed: seed + (index % perCell),
    count: Math.floor(((index + 1) * count) / total) - Math.floor((index * count) / total),
    only,
  })).filter((round) => round.count > 0)
}

/** The hazards take turns. Each visits the cells in which it is possible in a random order. */
function isolatedRounds({ cells, seed, isolatedRounds = 0 }: Extent): ScheduledRound[] {
  if (isolatedRounds === 0) return []
  const random = new Prng(seed)
  const shuffled = <T>(items: readonly T[]): T[] => {
    const rest = [...items]
    return items.map(() => rest.splice(random.below(rest.length), 1)[0]!)
  }
  const own = cells.filter((cell) => 'driver' in cell)
  const lists = shuffled(ISOLATED_HAZARDS).map((hazard) => shuffled(candidates(hazard, own, seed)))
  const turns = Math.max(...lists.map((list) => list.length))
  const inTurns = Array.from({ length: turns }, (_, turn) => lists.flatMap((list) => list[turn] ?? []))
  return inTurns.flat().slice(0, isolatedRounds)
}

function candidates(hazard: Hazard, cells: readonly Cell[], seed: number): ScheduledRound[] {
  const count = programsFor(hazard)
  return cells
    .map((cell) => ({ cell, seed, count, only: [hazard] }))
    .filter((round) =>
      generateRound(round.cell, seed, count, round).programs.some(({ hazards }) => hazards.includes(hazard)),
    )
}

function programsFor(hazard: Hazard): number {
  if (!isScenarioHazard(hazard)) return REPEATS
  const { forms, isRequest } = SCENARIOS[hazard]
  return forms.length * (isRequest ? 1 : REPEATS)
}
