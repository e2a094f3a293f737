import type { FailpointName } from '../../../src/base/index.ts'

/** The real processes that can be killed at crash points. */
export const REAL_VICTIMS = {
  coordinator: '`concordat serve`',
  store: '`concordat participant kv`',
  service: 'a service that connects to the coordinators, two instances of it',
  httpService: 'a service that the coordinators call over HTTP',
  sqlService: 'a service that connects and has its journal in PostgreSQL, two instances of it',
  joinedService: 'a service in front of PostgreSQL that joins its callers’ transactions',
  application: 'an application with PostgreSQL, MariaDB, a key-value store and both services',
} as const

export type RealVictim = keyof typeof REAL_VICTIMS

/**
 * Which processes die at a point: the first row whose beginning matches counts. The first process dies in every way,
 * the others are only restarted.
 */
const VICTIMS: readonly (readonly [beginning: string, ...victims: readonly RealVictim[]])[] = [
  ['coordinator', 'coordinator'],
  ['raft', 'coordinator'],
  // A coordinator's files are too large to fill within a test.
  ['wal.segment', 'store'],
  ['wal.removal', 'store'],
  ['wal', 'coordinator', 'store', 'service'],
  ['client', 'application'],
  ['database.evidence', 'coordinator'],
  ['database.commit', 'application', 'coordinator'],
  ['database.rollback', 'application', 'coordinator'],
  ['database', 'application'],
  ['kv', 'store'],
  // The service over HTTP never inquires: the coordinators ask it.
  ['service.inquiry', 'service', 'sqlService'],
  // A journal in a database marks the branch itself when its work fails, so `sqlService` never reaches this point.
  ['service.refused', 'service', 'httpService'],
  ['service', 'service', 'httpService', 'sqlService'],
  ['joining', 'joinedService'],
]

/** The real processes that die at this point in `npm run crash-points -- --processes`. */
export function realVictimsOf(name: FailpointName): readonly RealVictim[] {
  const [, ...victims] = VICTIMS.find(([beginning]) => name.startsWith(beginning)) ?? []
  return victims as readonly RealVictim[]
}
