import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { previousReleaseFolder } from '../../scripts/lib/releases.ts'
import { program, root } from '../support/program.support.ts'

/** `current` is the build of the working tree. */
export type Release = 'previous' | 'current'

/** These processes live for a few seconds, so V8's optimizing compiler costs more CPU time than it saves. */
export const NODE_FLAGS = ['--no-opt'] as const

/** A built package. */
export interface Build {
  readonly folder: string
  /** The `concordat` command. */
  readonly command: string
  /** Differs between the two builds: that of the previous release ends with its commit. */
  readonly version: string
}

export function buildOf(release: Release): Build {
  // Throws if the current build is older than its sources.
  program()
  const folder = release === 'previous' ? previousReleaseFolder : root
  const { version } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))
  return { folder, command: join(folder, 'bin/cli/main.js'), version }
}
