import type { LocalEtcd, LocalEtcdMember, LocalServer } from '../localdb/index.ts'
import type { Coordinators, ServerProcess } from '../localfleet/index.ts'
import type { DemoDatabases } from './demo-databases.ts'
import type { Victim } from './killer.ts'
import type { Participants } from './participants.ts'

/** Everything that the demo kills, except the applications. */
export function victimsOf(
  fleet: Coordinators,
  participants: Participants,
  databases: DemoDatabases,
  etcd: LocalEtcd | undefined,
): readonly Victim[] {
  return [
    ...fleet.processes.map((process) => processVictim(process, 'coordinator')),
    ...participants.processes.map((process) => processVictim(process, 'participant')),
    ...databases.servers.map(([name, server]) => databaseVictim(name, server)),
    ...(etcd?.members ?? []).map((member) => processVictim(member, 'etcd')),
  ]
}

function processVictim(process: ServerProcess | LocalEtcdMember, kind: Victim['kind']): Victim {
  return {
    name: process.name,
    kind,
    get isRunning() {
      return process.isRunning
    },
    kill: () => process.kill(),
    start: () => process.start(),
  }
}

/** A database server with all its sessions. */
function databaseVictim(company: string, server: LocalServer): Victim {
  const product = server.kind === 'mariadb' ? 'MariaDB' : 'PostgreSQL'
  return {
    name: `the ${product} of ${company}`,
    kind: 'database',
    get isRunning() {
      return server.pid !== undefined
    },
    kill: () => server.kill(),
    start: () => server.restart(),
  }
}
