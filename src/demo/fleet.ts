import { fileURLToPath } from 'node:url'
import { packageFile } from '../base/package-files.ts'
import { CLUSTER, type Endpoints } from './companies.ts'
import { Coordinators } from './local-fleet/index.ts'

/** The `concordat` command. */
export const PROGRAM = fileURLToPath(packageFile('bin/cli/main.js'))

/**
 * The demo's three coordinators; none is started.
 *
 * @param log replaces their own log
 */
export function makeFleet(
  directory: string,
  endpoints: Endpoints,
  ticketsSecret: string,
  onUnexpectedEnd: (line: string) => void,
  log: object | undefined,
): Coordinators {
  return new Coordinators({
    directory,
    addresses: endpoints.coordinators,
    config: { ...configOf(endpoints, ticketsSecret), ...(log === undefined ? {} : { log }) },
    configAt: (index) => ({ http: { listen: endpoints.consoles[index] } }),
    program: [PROGRAM],
    onUnexpectedEnd,
  })
}

function configOf({ flights, hotels, tickets }: Endpoints, ticketsSecret: string): object {
  return {
    cluster: CLUSTER,
    resources: [
      { name: 'flights', kind: 'postgres', url: flights },
      { name: 'hotels', kind: hotels.kind, url: hotels.url },
    ],
    participants: [
      { name: 'payments' },
      { name: 'tickets', url: `${tickets.url}/concordat`, secret: ticketsSecret },
      { name: 'insurance' },
    ],
    resolver: { scanMs: 2_000, graceMs: 1_000 },
  }
}
