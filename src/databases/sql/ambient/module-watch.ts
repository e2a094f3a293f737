import { subscribe } from 'node:diagnostics_channel'
import { Module } from 'node:module'

/** The private method with which Node's own loader runs a CommonJS module. */
interface Loading {
  readonly exports: unknown
  load(this: Loading, filename: string): unknown
}

/**
 * Calls `listener` with the exports of each loaded CommonJS module, and of those that Node's own loader loads later. Other loaders report
 * nothing. It may get the same exports repeatedly.
 */
export function watchModules(listener: (exported: unknown) => void): void {
  const examine = (exported: unknown): void => {
    try {
      listener(exported)
    } catch {
      // The exports may be a proxy that throws, which must not fail the application's import.
    }
  }
  let reportsLoads = false
  subscribe('tracing:module.require:end', (event) => {
    reportsLoads = true
    examine((event as { readonly result?: unknown }).result)
  })
  try {
    const load = Module.createRequire(process.execPath)
    for (const loaded of Object.values(load.cache)) examine(loaded?.exports)
    load('node:module')
    if (!reportsLoads) wrapLoader(examine)
  } catch {
    // Test runners and other runtimes have their own loaders.
  }
}

/** Node.js 20 has no diagnostics channel for modules. */
function wrapLoader(listener: (exported: unknown) => void): void {
  const prototype = Module.prototype as unknown as Loading
  const { load } = prototype
  prototype.load = function (filename) {
    const result = load.call(this, filename)
    listener(this.exports)
    return result
  }
}
