/** Tests a service over HTTP against the rules in docs/guides/services.md. */
export { checkService } from './check-service.ts'
export type { CheckResult } from './scenario-runner.ts'
