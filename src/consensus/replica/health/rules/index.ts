/** Pure rules: which member is fit to lead, and when a member may stop. */
export { compareHealth, type Diagnosis, diagnose, type HealthReport } from './diagnosis.ts'
export { decodeFacts, encodeFacts, type HealthFacts } from './facts.ts'
export { betterLeader, NO_HISTORY, reviewLeader } from './leader-review.ts'
export { reviewStop, type StopFacts, stampOf } from './stop-review.ts'
