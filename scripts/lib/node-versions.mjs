// The major versions of Node.js on which the long run tests the packed package.
import { condaProgram, installFromConda } from './conda.mjs'

export const NODE_MAJORS = [20, 22, 24]

/** The `node` program of a major version: the running one, or one that was fetched before. */
export function nodeOfMajor(major) {
  return process.versions.node.startsWith(`${major}.`) ? process.execPath : condaProgram(`node-${major}`, 'node')
}

export function ensureNodeVersions() {
  for (const major of NODE_MAJORS) {
    if (nodeOfMajor(major) || installFromConda(`node-${major}`, `nodejs=${major}`, 'node')) continue
    console.error(`concordat: the package is not tested on Node.js ${major}. That needs micromamba and conda-forge.`)
  }
}
