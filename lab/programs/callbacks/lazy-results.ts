import { rxjs } from '../stacks/rxjs.ts'
import { causesOf } from '../trace.ts'
import type { LazyForm } from './operations.ts'

/** Returns a value that does `work` only when it is consumed. */
export function lazily(form: LazyForm, work: () => Promise<unknown>): unknown {
  const { BehaviorSubject, defer, mergeMap, take } = rxjs()
  async function* generate(): AsyncGenerator<unknown> {
    yield await work()
  }
  if (form === 'subject') return new BehaviorSubject(0).pipe(take(1), mergeMap(work))
  const result = form.endsWith('generator') ? generate() : defer(work)
  return form.startsWith('promised') ? Promise.resolve(result) : result
}

/** As NestJS does with the result of a controller's method. */
export function consume(result: unknown): Promise<unknown> {
  const { isObservable, lastValueFrom } = rxjs()
  return isObservable(result) ? lastValueFrom(result) : (result as AsyncGenerator).next()
}

export function refusesLazyResult(error: unknown): boolean {
  return causesOf(error).some(
    ({ code, message }) => code === 'UNSAFE_CALL' && /an Observable|a generator/.test(message),
  )
}
