import { type Clock, systemClock } from '../../base/index.ts'
import { type Network, tcpNetwork } from '../../protocol/wire/index.ts'
import { type ConcordatOptions, checkFleet } from '../options.ts'
import type { CoordinatorEvents } from './coordinator-connections.ts'
import { RemoteCoordinators } from './remote-coordinators.ts'

/** The seams that the simulator replaces. @internal */
export interface ParticipantConnectionSeams {
  readonly clock?: Clock
  readonly network?: Network
  /** Returns a number from 0 to below 1, for jitter. */
  readonly random?: () => number
}

/**
 * @internal Creates the client with which a participant talks to the coordinators. It connects at `connect()`.
 *
 * @throws InvalidOptionsError
 */
export function connectParticipant(
  options: Pick<ConcordatOptions, 'coordinators' | 'tls' | 'token' | 'name' | 'cluster' | 'logger'>,
  onOrder: CoordinatorEvents['onOrder'],
  seams: ParticipantConnectionSeams = {},
): RemoteCoordinators {
  const { settings, fleet } = checkFleet(options)
  const { network = tcpNetwork(), clock = systemClock, random = Math.random } = seams
  const parts = { network, clock, random, logger: settings.logger }
  return new RemoteCoordinators({ ...fleet, ...parts, role: 'participant' }, onOrder)
}
