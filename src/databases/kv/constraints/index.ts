/** The rules that a branch must satisfy to vote commit. Pure. */
export {
  type ChangeSet,
  type Expectation,
  findViolation,
  type KeyWrite,
  type Rule,
  uniqueChanges,
  type Violation,
} from './constraints.ts'
export { type KvValue, sameValue } from './value.ts'
