/** `concordat/testing`: helpers for the tests of applications. */
export {
  type FakeCall,
  type FakeService,
  type FakeServiceOptions,
  fakeService,
} from '../participant/fake-service/index.ts'
export { type CrashCheck, type CrashedSaga, type EveryCrashOptions, everyCrash } from '../workflows/saga/index.ts'
