// The searches of the model of idempotency keys, and the result that each must have.
import { fails, holds, variant } from '../searches.ts'

export const KEY_CHECKS = [
  holds('one-key', [], ['p11']),
  holds('one-key-synchronous', ['synchronous'], ['p11']),

  fails('reachable', 'stored-result', [], 'never-repeats'),
  fails('reachable', 'second-call-commits', [], 'never-takes-over'),

  variant('key-only-read', [], 'p11'),
  variant('key-after-savepoint', [], 'p11'),
  variant('prepare-releases-key', [], 'p11'),
  variant('key-before-work', [], 'p11'),
  variant('key-after-work', [], 'p11'),
  variant('result-after-commit', [], 'p11'),
  variant('repeat-only-reads', ['synchronous'], 'p11'),

  fails('limit', 'key-expires', ['key-expires'], 'p11'),
  fails('limit', 'failover-loses-key', ['failover-loses-key'], 'p11'),
].flat()
