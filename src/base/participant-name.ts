export const PARTICIPANT_NAME_PATTERN = /^[A-Za-z0-9._-]{1,64}$/

/** The rule for participant names, for error messages. */
export const PARTICIPANT_NAME_RULE = '1 to 64 characters of A-Z a-z 0-9 . _ -'

export function isParticipantName(name: string): boolean {
  return PARTICIPANT_NAME_PATTERN.test(name)
}
