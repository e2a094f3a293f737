import 'reflect-metadata'
import type { ModuleMetadata } from '@nestjs/common'
import { Test, type TestingModule } from '@nestjs/testing'
import { Propagation as ClsPropagation, Transactional } from '@nestjs-cls/transactional'
import { GlobalTransaction, type Propagation } from '../../src/exports/nestjs.ts'

export const CLS_NAMES = {
  required: ClsPropagation.Required,
  requiresNew: ClsPropagation.RequiresNew,
  nested: ClsPropagation.Nested,
  supports: ClsPropagation.Supports,
  notSupported: ClsPropagation.NotSupported,
  mandatory: ClsPropagation.Mandatory,
  never: ClsPropagation.Never,
} as const satisfies Record<Propagation, ClsPropagation>

export const PROPAGATIONS = Object.keys(CLS_NAMES) as Propagation[]

/** For each propagation, a decorated method that runs its argument. */
export type Methods = Record<Propagation, (work: () => unknown) => Promise<unknown>>

function decorated(decoratorOf: (propagation: Propagation) => MethodDecorator): new () => Methods {
  class Service {}
  for (const propagation of PROPAGATIONS) {
    const descriptor = { value: async (work: () => unknown) => work() }
    decoratorOf(propagation)(Service.prototype, propagation, descriptor)
    Object.defineProperty(Service.prototype, propagation, descriptor)
  }
  return Service as new () => Methods
}

export const GlobalMethods = decorated((propagation) => GlobalTransaction({ propagation }))
export const ClsMethods = decorated((propagation) => Transactional(CLS_NAMES[propagation]))

/** A started application that has both kinds of methods. */
export async function startApplication({ imports = [], providers = [] }: ModuleMetadata): Promise<TestingModule> {
  const module = Test.createTestingModule({ imports, providers: [GlobalMethods, ClsMethods, ...providers] })
  return (await module.compile()).init()
}
