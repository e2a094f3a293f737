import type { Violation } from './oracle.ts'

/** What the families of programs have in common. */
interface Operation {
  readonly kind: string
  readonly body?: Body
  readonly beside?: Body
}
type Body = readonly Operation[]
interface Program {
  readonly body: Body
  readonly fault?: unknown
}
interface Shrinkable {
  readonly programs: readonly Program[]
}

/** A round, and a violation that it has shown. */
export interface Failure<Round extends Shrinkable> {
  readonly round: Round
  readonly violation: Violation
}

/**
 * Removes programs and operations for as long as the same check fails. Real servers do not repeat their timing, so the
 * result of a race may stay long.
 *
 * @param run returns the violations of a round, or undefined to stop shrinking
 */
export async function shrink<Round extends Shrinkable>(
  failure: Failure<Round>,
  run: (round: Round) => Promise<readonly Violation[] | undefined>,
): Promise<Failure<Round>> {
  for (const programs of smallerRounds(failure)) {
    const round: Round = { ...failure.round, programs }
    const violations = await run(round)
    if (violations === undefined) break
    const violation = violations.find(({ check }) => check === failure.violation.check)
    if (violation !== undefined) return shrink({ round, violation }, run)
  }
  return failure
}

function* smallerRounds({ round: { programs }, violation }: Failure<Shrinkable>): Generator<readonly Program[]> {
  if (programs.length > 1 && violation.program !== undefined) yield [programs[violation.program]!]
  for (let size = programs.length >> 1; size > 0; size >>= 1) {
    for (let start = 0; start < programs.length; start += size) yield programs.toSpliced(start, size)
  }
  for (const [index, program] of programs.entries()) {
    if (program.fault !== undefined) yield programs.with(index, { ...program, fault: undefined })
    for (const body of smallerBodies(program.body)) yield programs.with(index, { ...program, body })
  }
}

function* smallerBodies(body: Body): Generator<Body> {
  for (const index of body.keys()) yield body.toSpliced(index, 1)
  for (const [index, operation] of body.entries()) {
    for (const replacement of replacementsOf(operation)) yield body.toSpliced(index, 1, ...replacement)
  }
}

function* replacementsOf(operation: Operation): Generator<Body> {
  if (operation.body === undefined) return
  if (operation.kind !== 'outside') yield operation.body
  for (const body of smallerBodies(operation.body)) yield [{ ...operation, body }]
  if (operation.beside === undefined || operation.beside.length === 0) return
  yield operation.beside
  for (const beside of smallerBodies(operation.beside)) yield [{ ...operation, beside }]
}
