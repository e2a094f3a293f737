/** Lists and settles branches directly in the databases, without a coordinator: orphans, and those of deciding databases. */

export type { Decider } from './decider.ts'
export type { OperatorVerdict, Usages } from './deciders.ts'
export { DecisionRows, decisionReaderOf, PERIOD_MS } from './decision-rows.ts'
export { type AllDatabases, Deployment, type DeploymentAnswer, type DeploymentOptions } from './deployment.ts'
export type { DirectAnswer } from './direct-databases.ts'
export { DirectDatabases } from './direct-databases.ts'
export type { DeploymentBranch } from './judged-branches.ts'
export { type Comparisons, findLostCommits, txidsWith } from './lost-commits.ts'
export { addressOf, groupByServer, isMongodbUrl, type NamedUrl, readNamedUrls, readUrlArguments } from './named-urls.ts'
export { OpenDatabases } from './open-databases.ts'
export { type Database, OPEN_MAX } from './server.ts'
