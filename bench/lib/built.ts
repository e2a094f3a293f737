import { join } from 'node:path'
import { pathToFileURL } from 'node:url'

/** The repository. */
export const root = join(import.meta.dirname, '../..')

/**
 * A folder of the built package. What is measured is what users get, not the sources behind a loader.
 *
 * @example
 * const { Concordat } = await built<typeof import('../src/client/index.ts')>('client')
 */
export function built<Module>(folder: string): Promise<Module> {
  return builtFile(join(folder, 'index'))
}

/** One module of the built package, for what its folder does not export. @param file without its extension */
export async function builtFile<Module>(file: string): Promise<Module> {
  return (await import(pathToFileURL(join(root, 'dist', `${file}.js`)).href)) as Module
}
