/** The names of joined participants. Services and databases must not use this form. */
const JOINED = /^joined\.[0-9a-f]{12}\.(.+)$/

/** Limit for the name of a database in a joined participant's name, which has at most 64 characters. */
export const JOINED_RESOURCE_CHARACTERS_MAX = 44

/**
 * The participant name of one process and one of its databases, for transactions of its callers. It is unique to this
 * run of the process, because only this run has the database sessions of the branches and can vote for them.
 *
 * @param instance 12 hex digits, random at each start
 * @param resource the database's name
 */
export function joinedName(instance: string, resource: string): string {
  return `joined.${instance}.${resource}`
}

/** The database of a joined participant; undefined for any other participant. */
export function resourceOfJoined(participant: string): string | undefined {
  return JOINED.exec(participant)?.[1]
}
