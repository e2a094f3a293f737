import { isParticipantName } from '../../base/index.ts'
import type { Rejected, RemoteParty } from '../../protocol/wire/index.ts'
import type { ServerConfig } from '../config/index.ts'
import { isDatabaseParticipant } from './database-participants.ts'

/**
 * Checks whether a connection may use a participant's name. A participant votes for the branches of its name, so the
 * configuration can reserve a name for certain certificates. Every client that reaches the port may use the other
 * names.
 */
export function refuseParticipant(
  name: string,
  { certificateName }: RemoteParty,
  { participants }: Pick<ServerConfig, 'participants'>,
): Rejected | undefined {
  if (!isParticipantName(name)) {
    const message = `${JSON.stringify(name.slice(0, 80))} is not a valid participant name; use 1 to 64 characters of A-Z a-z 0-9 . _ -`
    return { kind: 'rejected', code: 'PARTICIPANT_NAME_INVALID', message }
  }
  if (isDatabaseParticipant(name)) {
    const message = `${name} is a name of the coordinators themselves; use another one`
    return { kind: 'rejected', code: 'PARTICIPANT_NAME_TAKEN', message }
  }
  const owners = participants.find((configured) => configured.name === name)?.certificateNames
  if (owners === undefined || (certificateName !== undefined && owners.includes(certificateName))) return undefined
  const message = `the certificate of ${JSON.stringify(certificateName ?? '')} may not be used for the participant ${name}; use the service’s own certificate, or add this common name to certificateNames of ${name} in the coordinators’ configuration`
  return { kind: 'rejected', code: 'PARTICIPANT_NAME_TAKEN', message }
}
