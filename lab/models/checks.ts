// The searches of the model, and the result that each must have. Names are those of options.pml, in kebab case.
import { DECIDING_CHECKS } from './deciding/checks.ts'
import { KEY_CHECKS } from './keys/checks.ts'
import { type Check, fails, holds, long, type Model, type Search, variant } from './searches.ts'
import { SERIALIZABLE_CHECKS } from './serializable/checks.ts'
import { SERVICE_CHECKS } from './services/checks.ts'
import { SHARD_CHECKS } from './shards/checks.ts'

const SAFETY = ['p1', 'p2', 'p5', 'p8', 'p9']
const FAULTS = ['loss', 'twin', 'copy', 'restore']

/** The design. Each search must visit every state without finding a violation. */
const DESIGN = [
  holds('one-log', ['two-later-spans'], [...SAFETY, 'p7']),
  holds('one-log-earlier-span', ['earlier-span'], [...SAFETY, 'p7']),
  holds('one-log-legacy', ['legacy'], [...SAFETY, 'p7']),
  holds('two-logs', [...FAULTS, 'eviction'], SAFETY),
  holds('three-logs-legacy', [...FAULTS, 'legacy', 'three-logs'], SAFETY),
  holds('two-logs-clock-ahead', ['loss', 'twin', 'restore', 'clock-ahead', 'claim-reaches-copy'], SAFETY),
  long(holds('two-logs-earlier-span', [...FAULTS, 'eviction', 'earlier-span'], SAFETY)),
  long(holds('two-logs-later-spans', [...FAULTS, 'two-later-spans'], SAFETY)),
  long(holds('three-logs', [...FAULTS, 'three-logs'], SAFETY)),
]

/** The model is not vacuous: each assertion that something never happens must fail. */
const REACHABLE = [
  fails('reachable', 'commit', [], 'never-commits'),
  fails('reachable', 'legacy-commit', ['legacy'], 'never-commits'),
  fails('reachable', 'abort', [], 'never-aborts'),
  fails('reachable', 'forgetting', [], 'never-forgets'),
  fails('reachable', 'orphan', ['loss', 'twin'], 'never-orphaned'),
  fails('reachable', 'guarded-branch', ['loss', 'restore'], 'never-guarded'),
  fails('reachable', 'commit-in-new-log', ['loss', 'twin'], 'never-second-log'),
  fails('reachable', 'commit-in-copy', ['copy'], 'never-second-log'),
  fails('reachable', 'commit-in-restored-log', ['loss', 'restore'], 'never-second-log'),
]

/** Each rule is necessary. A search of the design covers every scenario here, so the variant causes the violation. */
const VARIANTS = [
  variant('commit-before-votes', [], 'p1'),
  variant('second-decision-wins', [], 'p2'),
  variant('answer-before-abort-is-logged', [], 'p5', 'p1'),
  variant('answer-before-commit-is-logged', [], 'p8', 'p1'),
  variant('rollback-after-unanswered-commit', [], 'p8', 'p1'),
  variant('forget-unacknowledged', [], 'p1'),
  variant('commit-behind-watermark', [], 'p5', 'p1'),
  variant('abort-behind-watermark', [], 'p2', 'p8'),
  variant('fixed-log-id', ['twin'], 'p9', 'p1'),
  variant('no-creation-time', ['legacy', 'loss', 'twin'], 'p9', 'p1'),
  variant('unmarked-txid', ['twin'], 'p9', 'p1'),
  variant('shared-issuer', ['twin'], 'p9', 'p1'),
  variant('txid-time-decreases', [], 'p7'),
  variant('prepare-before-claim', [], 'p7'),
  long({ ...fails('variant', 'prepare-before-claim', ['loss', 'copy'], 'p1'), variant: 'prepare-before-claim' }),
  variant('confirm-before-claim-is-logged', [], 'p7'),
  variant('reclaim-confirmed-span', ['copy'], 'p9', 'p1'),
  variant('claim-fills-gap', ['twin', 'earlier-span'], 'p9', 'p1'),
  variant('late-claim-lowers-start', ['twin', 'earlier-span'], 'p9', 'p1'),
  variant('late-claim-lowers-end', ['earlier-span'], 'p7'),
  variant('claim-ignores-log-id', ['twin'], 'p9', 'p1'),
  variant('reoffer-unanswered-claim', ['twin'], 'p9', 'p1'),
  variant('restore-keeps-claims', ['loss', 'restore', 'clock-ahead'], 'p9', 'p1'),
  variant('restore-keeps-log-id', ['restore', 'claim-reaches-copy'], 'p9', 'p1'),
  variant('presume-foreign', ['loss', 'twin'], 'p9', 'p1'),
  variant('commit-foreign', ['twin'], 'p9', 'p1'),
  variant('abort-foreign', ['twin'], 'p9', 'p1'),
  variant('forgotten-foreign', ['twin'], 'p9', 'p1'),
  ...['presume', 'commit', 'abort', 'forgotten'].flatMap((action) =>
    ['guarded', 'lifted'].map((guard) => variant(`${action}-${guard}`, ['legacy', 'loss', 'restore'], 'p9', 'p1')),
  ),
].flat()

/** Each assumption is necessary: the unchanged design fails without it. */
const LIMITS = [
  fails('limit', 'copy-while-undecided', ['copy', 'copy-while-undecided'], 'p1'),
  fails('limit', 'claim-reaches-copy', ['copy', 'claim-reaches-copy'], 'p1'),
  fails('limit', 'legacy-beside-twin', ['legacy', 'twin', 'legacy-beside-older-log'], 'p1'),
  fails('limit', 'legacy-beside-copy', ['legacy', 'copy', 'legacy-beside-older-log'], 'p1'),
  fails('limit', 'legacy-clock-ahead', ['legacy', 'loss', 'twin', 'clock-ahead'], 'p1'),
  fails('limit', 'legacy-restore-clock-ahead', ['legacy', 'loss', 'restore', 'clock-ahead'], 'p1'),
  fails('limit', 'legacy-beside-restored', ['legacy', 'restore', 'legacy-beside-older-log'], 'p1'),
  fails('limit', 'recover-uncommitted-tail', ['loss', 'restore', 'uncommitted-tail'], 'p1'),
  fails('limit', 'evict-prepared', ['eviction'], 'p7'),
  fails('limit', 'return-from-twin', ['twin', 'two-later-spans'], 'p7'),
  fails('limit', 'legacy-before-first-log', ['legacy', 'legacy-before-first-log'], 'p7'),
]

const of = (model: Model, searches: readonly Search[]): Check[] => searches.map((search) => ({ ...search, model }))

export const CHECKS: readonly Check[] = [
  ...of('fleet', [...DESIGN, ...REACHABLE, ...VARIANTS, ...LIMITS]),
  ...of('deciding', DECIDING_CHECKS),
  ...of('shards', SHARD_CHECKS),
  ...of('services', SERVICE_CHECKS),
  ...of('keys', KEY_CHECKS),
  ...of('serializable', SERIALIZABLE_CHECKS),
]
