// The searches of the model of joined services, and the result that each must have.
import { fails, holds, long, variant } from '../searches.ts'

const SAFETY = ['p1', 'p8', 'reported']
const SETUPS = ['shared-server', 'unknown-service', 'other-application', 'failover']
const ON_TIME = [...SETUPS, 'clean-up']
const LATE = [...ON_TIME, 'late', 'service-restored']

/** Each search must visit every state without finding a violation. */
const DESIGN = [
  holds('two-calls', [...ON_TIME, 'second-call'], [...SAFETY, 'p7']),
  holds('one-call-late', LATE, SAFETY),
  long(holds('two-calls-late', [...LATE, 'second-call'], SAFETY)),
  long(holds('four-executions', [...ON_TIME, 'four-executions'], [...SAFETY, 'p7'])),
]

const REACHABLE = [
  fails('reachable', 'repeated-call', [], 'never-repeats'),
  fails('reachable', 'commit-below', [], 'never-commits-below'),
  fails('reachable', 'failed-optional-call', [], 'never-skips-call'),
  fails('reachable', 'reused-slot', ['second-call'], 'never-reuses-slot'),
  fails('reachable', 'prepared-after-deletion', ['clean-up', 'late'], 'never-outlives-row'),
  fails('reachable', 'abort-after-lost-lock', [], 'never-fences'),
]

const VARIANTS = [
  variant('report-before-prepare', [], 'p1'),
  variant('rollback-after-report', [], 'p1'),
  variant('omit-branches-below', [], 'p1'),
  variant('list-below-failed-call', [], 'p1'),
  variant('name-by-slot', [], 'p1'),
  variant('commit-every-branch', [], 'p1'),
  variant('match-by-slot', [], 'p1'),
  variant('match-by-service', ['shared-server'], 'p1'),
  variant('no-row-for-empty-list', [], 'p8'),
  variant('free-lock-means-abort', [], 'p1'),
  variant('lock-outlives-branch', [], 'reported'),
  variant('missing-row-lists-nothing', ['failover'], 'p1'),
  variant('inquiry-from-memory', ['clean-up', 'late'], 'reported'),
  variant('rollback-without-proof', ['clean-up', 'service-restored'], 'p1'),
  variant('delete-on-listing', ['clean-up'], 'p7'),
  variant('skip-service-below', ['clean-up'], 'p7'),
  variant('call-unclaimed', [], 'p7'),
  variant('unsigned-ticket', [], 'p7'),
  variant('ticket-never-expires', ['clean-up'], 'p7'),
  variant('unnamed-service-joins', ['unknown-service'], 'reported'),
  variant('one-cluster-id', ['other-application'], 'p1'),
  variant('cluster-id-as-claim', ['other-application'], 'p1'),
].flat()

/** The unchanged design fails without each of its assumptions. */
const LIMITS = [
  fails('limit', 'numbers-collide', ['numbers-collide'], 'p1'),
  fails('limit', 'copy-with-same-issuer', ['other-application', 'copy-with-same-issuer'], 'p1'),
  fails('limit', 'late-execution', ['clean-up', 'late'], 'p7'),
  fails('limit', 'service-restored', ['clean-up', 'service-restored'], 'p7'),
  fails('limit', 'tables-recreated', ['tables-recreated'], 'reported'),
]

export const SERVICE_CHECKS = [...DESIGN, ...REACHABLE, ...VARIANTS, ...LIMITS]
