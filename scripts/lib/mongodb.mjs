// MongoDB's server for the long run. Debian has none, so it comes from conda-forge.
import { condaProgram, installFromConda } from './conda.mjs'
import { hasProgram } from './debian.mjs'

/** MongoDB's server program if it was fetched before. */
export function fetchedMongodb() {
  return condaProgram('mongodb', 'mongod')
}

/** Makes sure that the suites find a mongod. Says how to get one where that fails; then they are skipped. */
export function ensureMongodb() {
  if (process.env.CONCORDAT_MONGOD || fetchedMongodb() || hasProgram('mongod')) return
  if (installFromConda('mongodb', 'mongodb', 'mongod')) return
  console.error('concordat: the MongoDB suites are skipped. Install micromamba, or name a mongod in CONCORDAT_MONGOD')
}
