import { type Rejected, RejectionCode, rejectionOf } from '../../protocol/wire/index.ts'
import type { Caller } from './authorization.ts'

/** All callers share the port's limit of connections, and one that only reads must not lock the others out. */
const VIEWER_CONNECTIONS_MAX = 64

/** Refuses a further connection of a caller that can only read. @param connected one entry for each open connection */
export function refuseViewer({ name, roles }: Caller, connected: () => readonly Caller[]): Rejected | undefined {
  if (roles.has('application') || roles.has('operator')) return undefined
  if (connected().filter((each) => each.name === name).length < VIEWER_CONNECTIONS_MAX) return undefined
  const message = `a viewer may have ${VIEWER_CONNECTIONS_MAX} connections to one coordinator; close some of them`
  return rejectionOf(RejectionCode.tooManyConnections, message)
}
