// The two families of programs: those within one application, and those with services that join.
import { generateRound } from './generate.ts'
import type { AnyCell } from './matrix.ts'
import { formatProgram, HAZARDS, type Hazard, type Round } from './program.ts'
import { generateServiceRound } from './services/generate.ts'
import { formatServiceProgram, SERVICE_HAZARDS, type ServiceHazard, type ServiceRound } from './services/program.ts'

export type AnyRound = Round | ServiceRound
export type AnyHazard = Hazard | ServiceHazard

/** See `Focus`. */
export interface AnyFocus {
  readonly only?: readonly AnyHazard[] | undefined
}

export function hazardsOf(cell: AnyCell): readonly AnyHazard[] {
  return 'framework' in cell ? SERVICE_HAZARDS : HAZARDS
}

export function generateAnyRound(cell: AnyCell, seed: number, count: number, { only }: AnyFocus): AnyRound {
  if ('framework' in cell) return generateServiceRound(cell, seed, count, { only })
  const own = only?.filter((hazard): hazard is Hazard => hazardsOf(cell).includes(hazard))
  return generateRound(cell, seed, count, { only: own })
}

/** The lines of each program, and the facts of the setup that the cell's name omits. */
export function formatRound(round: AnyRound): { readonly programs: string[][]; readonly facts: string[] } {
  const decider = round.setup.cell.mode === 'deciding' ? [`${round.setup.decideIn} decides`] : []
  if (hasServices(round))
    return { programs: round.programs.map(formatServiceProgram), facts: ['b is pg/no-orm', ...decider] }
  const { stacks, poolSize, hasProxy } = round.setup
  const facts = [
    `b is ${stacks.b.driver}/${stacks.b.orm}`,
    `pools of ${poolSize}`,
    ...decider,
    ...(hasProxy ? ['with the proxy'] : []),
  ]
  return { programs: round.programs.map(formatProgram), facts }
}

function hasServices(round: AnyRound): round is ServiceRound {
  return 'framework' in round.setup.cell
}
