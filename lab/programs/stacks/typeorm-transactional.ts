import { createRequire } from 'node:module'
import type { Untyped } from './client.ts'

let context: unknown

/**
 * Returns `runInTransaction` of the library for a DataSource. Its first call patches TypeORM, for the rest of the process.
 *
 * @param entry the module `concordat/typeorm`
 */
export function transactionalMethods(source: Untyped, name: string, entry: Untyped) {
  return (options: object, work: () => Promise<void>): Promise<void> => {
    const library = createRequire(import.meta.url)('typeorm-transactional')
    context ??= library.initializeTransactionalContext({ storageDriver: library.StorageDriver.AUTO })
    entry.joinTransactional(context)
    if (library.getDataSourceByName(name) !== source) {
      library.deleteDataSourceByName(name)
      library.addTransactionalDataSource({ name, dataSource: source })
    }
    return library.runInTransaction(work, { ...options, connectionName: name })
  }
}
