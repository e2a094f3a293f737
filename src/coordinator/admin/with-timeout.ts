import { type Clock, withinTime } from '../../base/index.ts'

/** Waits up to `ms` for `call`. @throws Error that names `who` on a timeout, and the errors of `call` */
export function withTimeout<T>(clock: Clock, ms: number, who: string, call: Promise<T>): Promise<T> {
  return withinTime(clock, ms, call, () => new Error(`${who} did not answer within ${ms} ms`))
}
