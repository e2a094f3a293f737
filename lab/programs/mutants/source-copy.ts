import { linkSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { sourcesIn, stripped } from '../../../scripts/lib/strip-types.mjs'
import { applyEdit } from '../../sim/mutants/mutant.ts'
import type { AnyMutant } from './mutant.ts'

const ROOT = fileURLToPath(new URL('../../../', import.meta.url))

/** The sources that a mutant changes, by their paths in the repository. @throws Error if the code has changed under an edit */
export function mutatedSources({ edits }: AnyMutant): Map<string, string> {
  const sources = new Map<string, string>()
  for (const edit of edits)
    sources.set(edit.file, applyEdit(sources.get(edit.file) ?? readFileSync(join(ROOT, edit.file), 'utf8'), edit))
  return sources
}

/** Hard links to the source, with entry points like a build's. Bundling each mutant instead would make its hunt a third slower. */
export class SourceCopy {
  readonly entry: string

  /** @param entry a new folder in the repository, where the copy finds the packages */
  constructor(entry: string) {
    this.entry = entry
    const files = sourcesIn(join(ROOT, 'src')).map((file) => `src/${file}`)
    for (const folder of new Set(files.map(dirname))) mkdirSync(join(entry, folder), { recursive: true })
    for (const file of [...files, 'package.json']) this.#link(file)
    for (const file of files.filter((each) => dirname(each) === 'src/exports'))
      writeFileSync(join(entry, `${basename(file, '.ts')}.js`), `export * from './${file}'`)
  }

  /** The copy has the mutant's edits until `work` has settled. */
  async withMutant<T>(mutant: AnyMutant, work: () => Promise<T>): Promise<T> {
    const sources = mutatedSources(mutant)
    try {
      for (const [file, source] of sources) await this.#replace(file, source)
      return await work()
    } finally {
      for (const file of sources.keys()) this.#link(file)
    }
  }

  #link(file: string): void {
    rmSync(join(this.entry, file), { force: true })
    linkSync(join(ROOT, file), join(this.entry, file))
  }

  async #replace(file: string, source: string): Promise<void> {
    const path = join(this.entry, file)
    // Writing through the link would change the original.
    rmSync(path)
    writeFileSync(path, source, { flag: 'wx' })
    // Otherwise the worker would load the compiler.
    await stripped(path)
  }
}
