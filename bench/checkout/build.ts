import { join } from 'node:path'
import { pathToFileURL } from 'node:url'

/** What the processes of one application share. */
export interface Build {
  /** The built package. */
  readonly folder: string
  /** Release 0.5.0 has no such option. */
  readonly secret?: string
  /** Without it, the caller's database decides. */
  readonly fleet?: { readonly coordinators: readonly string[]; readonly cluster: string }
  /** The application uses the driver and `fetch` alone. */
  readonly isPlain?: boolean
}

/** An entry point of the package, such as `joining`. */
export function exported<Module>({ folder }: Build, name: string): Promise<Module> {
  return import(pathToFileURL(join(folder, 'dist/exports', `${name}.js`)).href)
}
