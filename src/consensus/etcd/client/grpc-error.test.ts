import { expect, test } from 'vitest'
import { GrpcError } from './grpc-error.ts'

const UNKNOWN = 2

// Codes and messages are those of etcd's api/v3rpc/rpctypes/error.go.
test.each([
  [14, 'etcdserver: rpc not supported for learner', 'learner', 'next member'],
  [9, 'etcdserver: rpc not supported for learner', 'learner', 'next member'],
  [9, 'etcdserver: not capable', 'unavailable', 'next member'],
  [9, 'etcdserver: not leader', 'unavailable', 'next member'],
  [8, 'etcdserver: too many requests', 'unavailable', 'next member'],
  [15, 'etcdserver: corrupt cluster', 'unavailable', 'next member'],
  [12, 'unknown service etcdserverpb.KV', 'unavailable', 'next member'],
  [3, 'etcdserver: revision of auth store is old', 'authChanged', 'same member'],
  [3, 'etcdserver: user name is empty', 'noUser', 'give up'],
  [7, 'etcdserver: permission denied', 'denied', 'give up'],
  [8, 'etcdserver: mvcc: database space exceeded', 'noSpace', 'give up'],
  [3, 'etcdserver: request is too large', 'tooLarge', 'give up'],
  [8, 'grpc: received message larger than max (700000 vs. 624288)', 'tooLarge', 'give up'],
  [11, 'etcdserver: mvcc: required revision has been compacted', 'noRevision', 'give up'],
  [3, 'etcdserver: too many operations in txn request', 'invalid', 'give up'],
])('code %i with "%s" means %s (%s), also behind grpc-proxy', (status, message, reason, reaction) => {
  for (const error of [new GrpcError(status, message), new GrpcError(UNKNOWN, message)]) {
    expect(error.reason).toBe(reason)
    expect(error.isTransient ? (error.isMemberFault ? 'next member' : 'same member') : 'give up').toBe(reaction)
  }
})
