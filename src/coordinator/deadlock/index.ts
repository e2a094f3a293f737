/** Detects deadlocks that span several databases or stores. */
export { DeadlockDetector, type DeadlockStatus, type SessionOwners } from './deadlock-detector.ts'
export type { WaitSource } from './wait-registry.ts'
