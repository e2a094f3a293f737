// Stand-ins for releases of libraries with which Concordat has not been tested.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join, resolve } from 'node:path'
import type { Interpreter } from '../../interpreter.ts'
import type { Untyped } from '../../stacks/client.ts'
import { describeError } from '../../trace.ts'

/** Makes a member look as if a release had renamed it. @returns a function that undoes this */
export function hide(owner: object, key: string): () => void {
  const own = Object.getOwnPropertyDescriptor(owner, key)
  Object.defineProperty(owner, key, { value: undefined, configurable: true, writable: true })
  return () => void (own ? Object.defineProperty(owner, key, own) : Reflect.deleteProperty(owner, key))
}

/** The same class, except that its new objects lack a member. */
export function lacking(Class: new () => object, key: string): unknown {
  return new Proxy(Class, {
    construct(target, args, newTarget) {
      const made = Reflect.construct(target, args, newTarget)
      hide(made, key)
      return made
    },
  })
}

/** Calls `use` in a working directory in which a CommonJS package of one file is installed. */
export async function withPackage(
  { name, version, code }: Record<'name' | 'version' | 'code', string>,
  use: (exports: Untyped) => Promise<void>,
): Promise<void> {
  const [before, project] = [process.cwd(), mkdtempSync(resolve('project-'))]
  const folder = join(project, 'node_modules', name)
  const load = createRequire(`${project}/`)
  try {
    mkdirSync(folder, { recursive: true })
    writeFileSync(join(folder, 'package.json'), JSON.stringify({ name, version }))
    writeFileSync(join(folder, 'index.js'), code)
    process.chdir(project)
    await use(load(name))
  } finally {
    process.chdir(before)
    for (const path of Object.keys(load.cache)) if (path.startsWith(project)) delete load.cache[path]
    rmSync(project, { recursive: true })
  }
}

/** @param join passes a library to Concordat, which must refuse it at once, with an error that contains `reason` */
export async function expectUnsupported(interpreter: Interpreter, reason: string, join: () => unknown): Promise<void> {
  try {
    await join()
    interpreter.expect(false, 'wrong-answer', `a library was accepted instead of refused with "${reason}"`)
  } catch (error) {
    const { code, message } = error as Untyped
    if (code !== 'DRIVER_MISSING') throw error
    interpreter.expect(message.includes(reason), 'wrong-answer', `"${reason}" is missing in ${describeError(error)}`)
  }
}
