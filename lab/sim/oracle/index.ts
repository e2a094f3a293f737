/**
 * The oracle: checks the promises (docs/internals/design.md) against every answer to a client and every change in a
 * database.
 */
export type { GivenAnswer, Heard } from './answers.ts'
export type { Ended } from './branches.ts'
export type { Checker } from './checker.ts'
export { timeOf } from './claim-set.ts'
export type { FoundAccount, FoundEffect, FoundState, IntendedEffect, OperationAttempt } from './effects.ts'
export { LogHistory } from './log-history.ts'
export type { LogChecks } from './logs.ts'
export { Oracle } from './oracle.ts'
export type { GivenVote } from './votes.ts'
