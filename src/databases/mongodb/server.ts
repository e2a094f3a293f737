import { ConcordatError, toError } from '../../base/index.ts'
import { ResourceMisconfiguredError, ResourceUnavailableError, type SetupProblem } from '../sql/index.ts'
import { CODES, type Command, codeOf, type Document } from './driver.ts'

/** MongoDB 5.0. */
const WIRE_VERSION_MIN = 13

export function hello(command: Command): Promise<Document> {
  return command('admin', { hello: 1 })
}

/** Why this server can't take part, from its answer to `hello`. */
export function problemOf({ setName, msg, maxWireVersion }: Document): SetupProblem | undefined {
  const fatal = (what: string, message: string): SetupProblem => ({ severity: 'fatal', what, message })
  if (msg === 'isdbgrid') return fatal('sharded', 'sharded clusters are not supported. Connect to a replica set.')
  if (setName === undefined) {
    const advice = 'Start mongod with --replSet and run rs.initiate(); one member is enough.'
    return fatal('standalone', `it is not a replica set, and a standalone MongoDB has no transactions. ${advice}`)
  }
  return Number(maxWireVersion) < WIRE_VERSION_MIN ? fatal('tooOld', 'MongoDB 5.0 or newer is needed.') : undefined
}

/** @throws ResourceMisconfiguredError */
export function assertReplicaSet(resource: string, server: Document): void {
  const problem = problemOf(server)
  if (problem !== undefined) throw new ResourceMisconfiguredError(resource, problem.message)
}

/** See `StoreState.server`. The id is chosen anew whenever `mongod` starts. */
export function processOf({ topologyVersion }: Document): string {
  return String((topologyVersion as Document).processId)
}

/**
 * See `History.timeline`. An election loses nothing that a majority has acknowledged, so it does not count. A forced reconfiguration
 * can, and raises the version of the configuration, as every other one does.
 */
export function timelineOf({ setName, setVersion }: Document): string {
  return `${Buffer.from(String(setName)).toString('hex')}-${Number(setVersion)}`
}

/** Converts an error of Concordat's own commands. */
export function explainAccess(resource: string, cause: unknown): Error {
  if (cause instanceof ConcordatError) return cause
  const { message } = toError(cause)
  return codeOf(cause) === CODES.authenticationFailed
    ? new ResourceMisconfiguredError(resource, message, { cause })
    : new ResourceUnavailableError(resource, message, { cause })
}
