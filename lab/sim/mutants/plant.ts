// `node --import plant.ts?mutant=NAME` applies that mutant's edits to the sources while Node loads them.
import { editOnLoad } from './edit-on-load.ts'
import { MUTANTS } from './index.ts'

const wanted = new URL(import.meta.url).searchParams.get('mutant')
editOnLoad(MUTANTS.find(({ name }) => name === wanted)!.edits)
