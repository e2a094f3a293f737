/** The decision log stored in etcd, with a lease for leader election and a fence on every write. */
export { EtcdLog } from './etcd-log.ts'
export { type EtcdMember, inspectMember } from './inspect.ts'
export type { EtcdLogOptions } from './options.ts'
export { restoreIntoEtcd } from './restore.ts'
