// `node --import plant.ts?mutant=NAME` runs the sources instead of the build, with that mutant's edit. Without a name they are unchanged.
import { registerHooks } from 'node:module'
import { editOnLoad } from '../../sim/mutants/edit-on-load.ts'
import { MUTANTS } from './mutants.ts'

const built = new URL('../../../dist/exports/', import.meta.url).href
const sources = new URL('../../../src/exports/', import.meta.url).href
const wanted = new URL(import.meta.url).searchParams.get('mutant')

registerHooks({
  resolve: (specifier, context, nextResolve) =>
    nextResolve(
      specifier.startsWith(built) ? specifier.replace(built, sources).replace(/js$/, 'ts') : specifier,
      context,
    ),
})
editOnLoad(MUTANTS.filter(({ name }) => name === wanted).map(({ edit }) => edit))
