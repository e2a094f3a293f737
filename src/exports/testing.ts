/** `concordat/testing`: helpers for the tests of applications. */
export { type CrashCheck, type CrashedSaga, type EveryCrashOptions, everyCrash } from '../workflows/saga/index.ts'
