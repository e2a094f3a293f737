/** Detects deadlocks that span several databases or stores. */
export { DeadlockDetector, type DeadlockStatus } from './deadlock-detector.ts'
export type { WaitSource } from './wait-registry.ts'
