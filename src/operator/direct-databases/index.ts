/** Lists and settles branches directly in the databases, without a coordinator: orphans, and those of a deciding database. */

export { DecisionRows, PERIOD_MS, sqlDecisionReader } from './decision-rows.ts'
export { Deployment, type DeploymentAnswer, type DeploymentBranch, type DeploymentOptions } from './deployment.ts'
export type { DirectAnswer } from './direct-databases.ts'
export { DirectDatabases } from './direct-databases.ts'
export { findLostCommits, txidsWith } from './lost-commits.ts'
export { isMongodbUrl, type NamedUrl, readNamedUrls, readUrlArguments } from './named-urls.ts'
