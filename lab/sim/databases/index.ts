/**
 * Simulated databases, and the resources that use them.
 *
 * The simulation begins at a database session: its statements, PREPARE, and broken connections. Between that and the
 * client's branches runs the production code that all adapters share. SQL, drivers and real error messages are not
 * simulated: the contract suite tests the adapters on real servers. Other limits:
 *
 * - A server has one database and one user: missing privileges are set-up mistakes and do not depend on timing.
 * - Plain reads see what is committed at that moment, and locks are exclusive and on single rows. The workloads need no
 *   more.
 * - MySQL 8, which detaches prepared branches from their sessions at once, is not simulated: PostgreSQL does the same.
 */
export { CLAIM_TABLE, DECISION_TABLE, META_TABLE } from './decision-store.ts'
export type { Engine } from './engine.ts'
export { type DatabaseObserver, noFaults, type ServerFaults } from './host.ts'
export type { DatabaseRequest } from './requests.ts'
export { type SimResourceOptions, simResource } from './resource.ts'
export { ONLY_ROW, SERVER_TABLE, SimDatabase } from './server.ts'
export type { SimSession } from './sim-session.ts'
export type { Row } from './store/index.ts'
export type { DatabaseAnswer } from './wire.ts'
