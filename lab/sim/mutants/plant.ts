// `node --import plant.ts?mutant=NAME` applies that mutant's edits to the sources while Node loads them.
import { registerHooks } from 'node:module'
import { applyEdit, MUTANTS } from './index.ts'

const root = new URL('../../../', import.meta.url)
const wanted = new URL(import.meta.url).searchParams.get('mutant')
const { edits } = MUTANTS.find(({ name }) => name === wanted)!
const editsOf = Map.groupBy(edits, ({ file }) => new URL(file, root).href)

registerHooks({
  load(url, context, nextLoad) {
    const loaded = nextLoad(url, context)
    const own = editsOf.get(url)
    return own === undefined ? loaded : { ...loaded, source: own.reduce(applyEdit, String(loaded.source)) }
  },
})
