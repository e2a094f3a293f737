import { registerHooks } from 'node:module'
import { applyEdit, type Edit } from './mutant.ts'

const root = new URL('../../../', import.meta.url)

/** Applies the edits to the sources that this process loads from now on. No file changes. */
export function editOnLoad(edits: readonly Edit[]): void {
  const editsOf = Map.groupBy(edits, ({ file }) => new URL(file, root).href)
  registerHooks({
    load(url, context, nextLoad) {
      const loaded = nextLoad(url, context)
      const own = editsOf.get(url)
      return own === undefined ? loaded : { ...loaded, source: own.reduce(applyEdit, String(loaded.source)) }
    },
  })
}
