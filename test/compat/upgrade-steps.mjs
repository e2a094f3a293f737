// The upgrade steps of CHANGELOG.md that can be applied to a program of the last release from outside.

/** Returns the module that such a program uses after the upgrade. */
export function upgrade(importPath, module) {
  if (importPath === 'concordat') {
    addScope(module.Concordat.prototype)
    const construct = (target, [options, ...rest], made) =>
      Reflect.construct(target, [withSecret(options), ...rest], made)
    return { ...module, Concordat: new Proxy(module.Concordat, { construct }) }
  }
  if (importPath === 'concordat/joining')
    return { ...module, joining: (options) => module.joining(withSecret(options)) }
  if (importPath === 'concordat/saga')
    return { ...module, sagas: (concordat, options) => module.sagas(concordat, { name: 'application', ...options }) }
  if (importPath !== 'concordat/messages') return module
  return { ...module, outbox: (concordat, options) => module.outbox(concordat, withName(options)) }
}

/** An outbox without a name gets one, and keeps its tables. */
function withName(options) {
  return options?.name === undefined ? { table: 'concordat_outbox', ...options, name: 'application' } : options
}

/** Callers and joining services of a fleet get the same secret. */
function withSecret(options) {
  return options?.coordinators === undefined ? options : { secret: 'the secret of the upgrade step', ...options }
}

const scoped = new WeakSet()

/** A call with a key gets a scope. */
function addScope(prototype) {
  if (scoped.has(prototype)) return
  scoped.add(prototype)
  const { transaction } = prototype
  prototype.transaction = function (first, ...rest) {
    return transaction.call(this, first?.key ? { scope: 'application', ...first } : first, ...rest)
  }
}
