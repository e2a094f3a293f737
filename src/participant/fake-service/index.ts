export { type FakeCall, type FakeService, type FakeServiceOptions, fakeService } from './fake-service.ts'
