// The searches of the model of several deciding databases, and the result that each must have.
import { fails, holds, variant } from '../searches.ts'

const SAFETY = ['p1', 'p8']
const CLEAN_UP = ['clean-up', 'early-watermark']

/** Each search must visit every state without finding a violation. */
const DESIGN = [
  holds('shards-outage', ['clean-up', 'outage'], [...SAFETY, 'p7']),
  holds('shards-copy', [...CLEAN_UP, 'copy', 'restore-participant', 'swapped-names'], SAFETY),
  holds('shards-restore', [...CLEAN_UP, 'restore', 'restore-participant'], SAFETY),
  holds('shards-legacy-outage', ['legacy', 'clean-up', 'outage'], [...SAFETY, 'p7']),
  holds('shards-legacy', ['legacy', ...CLEAN_UP, 'copy', 'restore', 'restore-participant'], SAFETY),
]

const REACHABLE = [
  fails('reachable', 'commit-in-outage', ['outage'], 'never-recovers-commit'),
  fails('reachable', 'abort-in-outage', ['outage'], 'never-recovers-abort'),
  fails('reachable', 'legacy-commit-by-list', ['legacy', 'outage'], 'never-recovers-commit'),
  fails('reachable', 'legacy-abort-by-list', ['legacy', 'outage'], 'never-recovers-abort'),
  fails('reachable', 'restored-branch-stays', ['clean-up', 'restore-participant'], 'never-strands'),
]

const VARIANTS = [
  variant('choice-changes', [], 'p1'),
  variant('claim-in-other-shard', ['outage'], 'p7'),
  variant('legacy-cluster-id', [], 'p1'),
  variant('claim-under-plain-issuer', [], 'p8'),
  variant('one-key-for-all-shards', ['swapped-names'], 'p1'),
  variant('ask-unnamed-shard', [], 'p1'),
  variant('recovery-needs-all-shards', ['outage'], 'p7'),
  variant('presume-in-restored-shard', ['restore'], 'p1'),
  variant('rollback-below-watermark', ['clean-up', 'restore-participant'], 'p1'),
  variant('proven-at-once', ['clean-up', 'restore-participant'], 'p1'),
  variant('prove-without-claim', ['restore'], 'p1'),
  variant('prove-in-other-tables', ['clean-up', 'restore'], 'p8'),
  variant('two-claim-holders', ['legacy', 'copy'], 'p1'),
  variant('ignore-silent-shard', ['legacy', 'copy'], 'p1'),
  variant('outcome-inquires-anywhere', [], 'p8'),
  variant('outcome-trusts-unproven-row', ['restore'], 'p8'),
  variant('outcome-ignores-watermark', ['legacy', 'clean-up'], 'p8'),
  variant('skip-unlisted-server', ['clean-up', 'outage'], 'p7'),
  variant('list-own-cluster', ['legacy', 'clean-up', 'outage'], 'p7'),
  variant('row-without-pseudo-name', ['clean-up', 'outage'], 'p7'),
  variant('claim-without-pseudo-name', ['clean-up', 'outage'], 'p7'),
  variant('match-claim-by-issuer', ['clean-up', 'outage'], 'p7'),
  variant('watermark-passes-prepared', ['clean-up', 'outage'], 'p7'),
].flat()

/** The unchanged design fails without each of its assumptions. */
const LIMITS = [
  fails('limit', 'early-watermark', [...CLEAN_UP, 'outage'], 'p7'),
  fails('limit', 'copy-keeps-name', ['copy', 'copy-keeps-name'], 'p1'),
  fails('limit', 'copy-outlasts-claim', ['legacy', 'clean-up', 'copy', 'copy-outlasts-claim'], 'p8'),
  fails('limit', 'legacy-participant-restored', ['legacy', 'clean-up', 'restore-participant', 'old-recovery'], 'p1'),
]

export const SHARD_CHECKS = [...DESIGN, ...REACHABLE, ...VARIANTS, ...LIMITS]
