export { EtcdLog } from './etcd-log.ts'
export { type EtcdMember, inspectMember } from './inspect.ts'
export type { EtcdLogOptions } from './options.ts'
export { restoreIntoEtcd } from './restore.ts'
