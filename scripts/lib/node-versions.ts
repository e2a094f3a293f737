// The major versions of Node.js that the tests run on.
import { condaProgram, installFromConda } from './conda.ts'

export const NODE_MAJORS = [20, 22, 24, 26]

/** The `node` program of a major version: the running one, or one that was fetched before. */
export function nodeOfMajor(major) {
  return process.versions.node.startsWith(`${major}.`) ? process.execPath : condaProgram(`nodejs-${major}`, 'node')
}

export function fetchNodeVersions() {
  for (const major of NODE_MAJORS) {
    if (nodeOfMajor(major) === undefined) installFromConda(`nodejs-${major}`, `nodejs=${major}`, 'node')
  }
}
