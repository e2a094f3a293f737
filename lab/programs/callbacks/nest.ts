import type { Concordat } from '../../../src/exports/concordat.ts'
import type { Propagation } from '../../../src/exports/nestjs.ts'
import type { Untyped } from '../stacks/client.ts'
import { INDEPENDENT, JOINING, type Method } from './operations.ts'

/** Calls `work` as the body of a method. */
export type Invoke = (method: Method, work: () => unknown) => Promise<unknown>

/** Starts a NestJS application with a method for each decorator and propagation. It holds nothing that must be closed. */
export async function startNest(concordat: Concordat, load: (entry: string) => Promise<Untyped>): Promise<Invoke> {
  const { NestFactory } = await import('@nestjs/core')
  const { ClsModule } = await import('nestjs-cls')
  const cls = await import('@nestjs-cls/transactional')
  const { ConcordatModule, GlobalTransaction } = await load('nestjs')
  const { ClsPluginConcordat } = await load('nestjs-cls')

  class Methods {}
  const define = (name: string, decorate: MethodDecorator): void => {
    const descriptor = { value: (work: () => unknown) => work() }
    decorate(Methods.prototype, name, descriptor)
    Object.defineProperty(Methods.prototype, name, descriptor)
  }
  for (const propagation of [...JOINING, ...INDEPENDENT, 'nested', 'never'] satisfies Propagation[]) {
    const name = propagation.replace(/^./, (first) => first.toUpperCase()) as keyof typeof cls.Propagation
    define(`decorator ${propagation}`, GlobalTransaction({ propagation }))
    define(`cls ${propagation}`, cls.Transactional(cls.Propagation[name]))
  }
  const imports = [
    ConcordatModule.forRoot({ concordat }),
    ClsModule.forRoot({ global: true, plugins: [new ClsPluginConcordat()] }),
  ]
  const root = { module: class Root {}, imports, providers: [Methods] }
  const context = await NestFactory.createApplicationContext(root, { logger: false, abortOnError: false })
  const methods: Untyped = context.get(Methods)
  return async ({ by, propagation }, work) =>
    by === 'transaction' ? concordat.transaction(work) : methods[`${by} ${propagation}`](work)
}
