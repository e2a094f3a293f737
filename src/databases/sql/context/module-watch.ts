import { subscribe } from 'node:diagnostics_channel'
import { Module } from 'node:module'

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
  subscribe('tracing:module.require:end', (event) => examine((event as { readonly result?: unknown }).result))
  try {
    for (const loaded of Object.values(Module.createRequire(process.execPath).cache)) examine(loaded?.exports)
  } catch {
    // Test runners and other runtimes have their own loaders.
  }
}
