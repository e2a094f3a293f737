import { type Clock, toError } from '../../base/index.ts'
import { clockObservation, error, type Observation, ok, ResourceMisconfiguredError, warning } from '../sql/index.ts'
import type { Command, Document } from './driver.ts'
import { hello, problemOf } from './server.ts'

/** Checks that a MongoDB can be the deciding database. Never throws. */
export async function examineMongodb(command: Command, clock: Clock): Promise<readonly Observation[]> {
  try {
    const { version } = await command('admin', { buildInfo: 1 })
    const askedMs = clock.wallMs()
    const server = await hello(command)
    const answeredMs = clock.wallMs()
    const problem = problemOf(server)
    if (problem !== undefined)
      return [error('refused', `MongoDB ${version}: ${problem.message}`, 'Use a replica set of 5.0 or newer.')]
    if (server.isWritablePrimary !== true)
      return [error('standby', 'It is not the primary.', 'Name the whole replica set, without directConnection.')]
    return [
      ok('version', `MongoDB ${version}, the primary of the replica set ${server.setName}.`),
      ...(await transactionLifetime(command)),
      clockObservation(Number(server.localTime), askedMs, answeredMs),
    ]
  } catch (thrown) {
    const what = thrown instanceof ResourceMisconfiguredError ? 'refused' : 'unreachable'
    return [error(what, toError(thrown).message, 'Check its URL.')]
  }
}

/** Few users may read the parameter. */
async function transactionLifetime(command: Command): Promise<readonly Observation[]> {
  const parameters = await command('admin', { getParameter: 1, transactionLifetimeLimitSeconds: 1 }).catch(
    (): Document => ({}),
  )
  const seconds = Number(parameters.transactionLifetimeLimitSeconds)
  if (Number.isNaN(seconds)) return []
  const message = `transactionLifetimeLimitSeconds is ${seconds}: if a process dies just before its decision, its branches in other databases keep their locks that long.`
  return [seconds > 60 ? warning('transactionLifetime', message, 'Lower it.') : ok('transactionLifetime', message)]
}
