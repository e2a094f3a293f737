// The searches of the model of the level `globally serializable`, and the result that each must have.
import { fails, holds, variant } from '../searches.ts'

export const SERIALIZABLE_CHECKS = [
  holds('commit-order', ['restarts'], ['p12']),

  fails('reachable', 'both-commit', [], 'never-both'),

  variant('no-helper', [], 'p12'),
  variant('decider-without-helper', [], 'p12'),
  variant('reader-ends-at-vote', [], 'p12'),
  variant('retire-pinned', [], 'p12'),
  variant('helper-unchecked', [], 'p12'),
  variant('pin-after-check', [], 'p12'),
  variant('recovered-helper-counts', ['restarts'], 'p12'),
  variant('helper-skips-rows', ['restarts'], 'p12'),
  variant('locks-unfenced', ['restarts'], 'p12'),

  fails('limit', 'operator-ends-helper', ['operator-ends-helper'], 'p12'),
].flat()
