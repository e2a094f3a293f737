import type { DemoDatabases } from './demo-databases.ts'
import type { LocalEtcd, LocalEtcdMember, LocalServer } from './local-databases/index.ts'
import type { Coordinators, ServerProcess, Victim } from './local-fleet/index.ts'
import type { Participants } from './participant-processes.ts'
import type { VictimKind } from './statistics.ts'

export interface DemoVictim extends Victim {
  readonly kind: Exclude<VictimKind, 'leader' | 'application'>
}

/** Everything that the demo kills, except the applications. */
export function victimsOf(
  fleet: Coordinators,
  participants: Participants,
  databases: DemoDatabases,
  etcd: LocalEtcd | undefined,
): readonly DemoVictim[] {
  return [
    ...fleet.processes.map((process) => processVictim(process, 'coordinator')),
    ...participants.processes.map((process) => processVictim(process, 'participant')),
    ...databases.servers.map(([name, server]) => databaseVictim(name, server)),
    ...(etcd?.members ?? []).map((member) => processVictim(member, 'etcd')),
  ]
}

function processVictim(process: ServerProcess | LocalEtcdMember, kind: DemoVictim['kind']): DemoVictim {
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
function databaseVictim(company: string, server: LocalServer): DemoVictim {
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
