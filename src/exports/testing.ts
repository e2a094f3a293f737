/** `concordat/testing`: helpers for the tests of applications. */
export { type CrashCheck, type CrashedSaga, type EveryCrashOptions, everyCrash } from '../saga/index.ts'
