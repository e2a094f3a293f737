import type { BranchId } from '../base/index.ts'

/** The names of joined participants. Services and databases must not use this form. */
const JOINED = /^joined\.(?:[0-9a-f]{12}|x(\d{11}))\.(.+)$/

/** Limit for the name of a database in a joined participant's name, which has at most 64 characters. */
export const JOINED_RESOURCE_CHARACTERS_MAX = 44

/**
 * The name of a participant whose branches are in a database that the coordinators know.
 *
 * @param instance 12 hex digits. A joining service of 0.5.0 draws them at its start, and votes under this name
 * @param resource the database's name
 */
export function joinedName(instance: string, resource: string): string {
  return `joined.${instance}.${resource}`
}

/**
 * The participant name for a configured database whose branches the coordinators verify and finish themselves. A real instance is
 * never all zeros.
 */
export function databaseParticipantName(database: string): string {
  return joinedName('000000000000', database)
}

/** The participant of a branch that a joined call has prepared. The log has room only for the slot, so the name carries the number. */
export function executionName(branch: BranchId, resource: string): string {
  return `joined.x${String(branch).padStart(11, '0')}.${resource}`
}

/** The number in an `executionName`; undefined for any other participant. */
export function executionOfJoined(participant: string): BranchId | undefined {
  const digits = JOINED.exec(participant)?.[1]
  return digits === undefined ? undefined : (Number(digits) as BranchId)
}

/** The database of a joined participant; undefined for any other participant. */
export function resourceOfJoined(participant: string): string | undefined {
  return JOINED.exec(participant)?.[2]
}
