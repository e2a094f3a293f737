// The upgrade steps of CHANGELOG.md that can be applied to a program of the last release from outside.

/** Returns the module that such a program uses after the upgrade. */
export function upgrade(importPath, module) {
  if (importPath !== 'concordat/messages') return module
  return { ...module, outbox: (concordat, options) => module.outbox(concordat, withName(options)) }
}

/** An outbox without a name gets one, and keeps its tables. */
function withName(options) {
  return options?.name === undefined ? { table: 'concordat_outbox', ...options, name: 'application' } : options
}
