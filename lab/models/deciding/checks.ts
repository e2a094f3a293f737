// The searches of the model of a deciding database, and the result that each must have.
import { fails, holds, long, variant } from '../searches.ts'

const SAFETY = ['p1', 'p8', 'p9']
const FAULTS = ['restart', 'copy', 'restore', 'recreate']
const CLEAN_UP = ['clean-up', 'early-claim-deletion', 'early-watermark']

/** Each search must visit every state without finding a violation. */
const DESIGN = [
  holds('one-history', ['clean-up', 'restart', 'synchronous'], [...SAFETY, 'p3', 'p7']),
  holds('restored-participant', [...CLEAN_UP, 'restore-participant'], SAFETY),
  holds('two-histories', [...FAULTS, 'failover', 'fence'], SAFETY),
  long(holds('one-history-two-faults', ['clean-up', 'restart', 'synchronous', 'two-faults'], [...SAFETY, 'p3', 'p7'])),
  long(holds('two-histories-clean-up', [...FAULTS, ...CLEAN_UP, 'failover'], SAFETY)),
  long(holds('two-histories-synchronous', [...FAULTS, ...CLEAN_UP, 'synchronous'], SAFETY)),
  long(holds('three-histories', [...FAULTS, 'failover', 'two-faults'], SAFETY)),
  long(holds('three-histories-synchronous', [...FAULTS, 'synchronous', 'two-faults'], SAFETY)),
]

const REACHABLE = [
  fails('reachable', 'commit-by-row', [], 'never-commits'),
  fails('reachable', 'abort-by-row', [], 'never-presumes'),
  fails('reachable', 'deleted-row', ['clean-up'], 'never-forgets'),
  fails('reachable', 'commit-after-failover', ['failover'], 'never-second-tables'),
  fails('reachable', 'abort-after-failover', ['failover'], 'never-proves'),
]

const VARIANTS = [
  variant('decide-before-votes', [], 'p1'),
  variant('decide-without-row', [], 'p1'),
  variant('insert-outside-branch', [], 'p1'),
  variant('rollback-without-answer', [], 'p8', 'p1'),
  variant('inquiry-only-reads', [], 'p1'),
  variant('inquiry-leaves-no-row', [], 'p1'),
  variant('lock-timeout-aborts', [], 'p1'),
  variant('commit-row-only-read', ['synchronous'], 'p8', 'p1'),
  variant('no-watermark', ['clean-up'], 'p8'),
  variant('watermark-before-row', ['clean-up'], 'p8'),
  variant('watermark-of-other-tables', ['clean-up', 'recreate'], 'p8'),
  variant('delete-before-watermark', ['clean-up'], 'p8'),
  variant('list-before-read', ['clean-up'], 'p7'),
  variant('delete-by-age', ['clean-up'], 'p7'),
  variant('skip-unlisted-database', ['clean-up'], 'p7'),
  variant('rollback-forgotten', ['clean-up', 'restore-participant'], 'p1'),
  variant('delete-abort-rows', ['clean-up'], 'p1'),
  variant('prepare-unclaimed', [], 'p7'),
  variant('claim-in-any-tables', ['copy'], 'p9', 'p1'),
  variant('forget-unanswered-claim', ['copy'], 'p9', 'p1'),
  variant('insert-on-any-server', ['copy'], 'p9', 'p1'),
  variant('presume-unclaimed', ['copy'], 'p9', 'p1'),
  variant('presume-after-failover', ['failover'], 'p9', 'p1'),
  variant('presume-after-restore', ['restore'], 'p9', 'p1'),
  variant('terminated-after-commit', ['failover'], 'p8', 'p1'),
  variant('owner-presumes-abort', ['failover'], 'p8', 'p1'),
  variant('trust-any-abort-row', ['failover', 'fence'], 'p9', 'p1'),
  variant('delete-claim-while-prepared', ['clean-up'], 'p7'),
].flat()

/** The unchanged design fails without each of its assumptions. */
const LIMITS = [
  fails('limit', 'copy-inside-lead', ['copy', 'copy-inside-lead'], 'p1'),
  fails('limit', 'recreate-while-running', ['recreate', 'recreate-while-running'], 'p1'),
  fails('limit', 'failover-not-synchronous', ['synchronous', 'failover'], 'p1'),
  long(fails('limit', 'timeline-returns', ['failover', 'two-faults', 'timeline-returns'], 'p1')),
  fails('limit', 'failover-loses-work', ['failover'], 'p3'),
  fails('limit', 'early-claim-deletion', ['clean-up', 'early-claim-deletion'], 'p7'),
  fails('limit', 'prepare-below-watermark', ['clean-up', 'early-watermark'], 'p7'),
]

export const DECIDING_CHECKS = [...DESIGN, ...REACHABLE, ...VARIANTS, ...LIMITS]
