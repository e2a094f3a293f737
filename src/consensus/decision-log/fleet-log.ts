import type { Replica } from '../replica/index.ts'

/**
 * What a coordinator process needs of its log: the decisions, and also who the coordinators are, which of them leads,
 * and backups. `Replica` is one; the log in etcd is another.
 */
export type FleetLog = Omit<Replica, 'unknownPeers' | 'isAloneAmongUnknownPeers'>
