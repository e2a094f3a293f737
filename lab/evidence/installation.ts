import { execFile } from 'node:child_process'
import { createHash } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { build } from 'esbuild'
import { root } from '../../bench/lib/built.ts'
import { mutated, type PackageMutant } from './mutants.ts'
import { PROGRAMS, type ProgramName } from './scenarios.ts'

const DRIVERS = ['pg', 'mysql2']
/** The only file of `src` that the programs may contain. It draws their random numbers. */
const PRNG = 'src/base/prng.ts'

/** A project outside of the repository, which has the packed package and the drivers, as a user's has. */
export interface Installation {
  readonly directory: string
  /** The `concordat` command. */
  readonly command: string
  /** By package. */
  readonly versions: Readonly<Record<string, string>>
  readonly tarballSha256: string
  programOf(name: ProgramName): string
}

/** Packs the current build, and installs it in `directory`. */
export async function install(
  directory: string,
  mutant: PackageMutant | undefined,
  signal: AbortSignal,
): Promise<Installation> {
  const npm = async (cwd: string, ...args: string[]): Promise<string> =>
    (await promisify(execFile)('npm', [...args, '--ignore-scripts'], { cwd, signal, maxBuffer: 2 ** 26 })).stdout
  const [{ filename }] = JSON.parse(await npm(root, 'pack', '--json', '--pack-destination', directory))
  const { devDependencies } = manifestOf(root)
  const drivers = Object.fromEntries(DRIVERS.map((name) => [name, devDependencies[name]]))
  const manifest = { private: true, type: 'module', dependencies: { concordat: `file:${filename}`, ...drivers } }
  writeFileSync(join(directory, 'package.json'), JSON.stringify(manifest))
  await npm(directory, 'install', '--prefix', directory, '--prefer-offline', '--no-audit', '--no-fund')

  const folderOf = (name: string): string => join(directory, 'node_modules', name)
  if (mutant !== undefined) {
    const { file, text } = mutated(folderOf('concordat'), mutant)
    writeFileSync(file, text)
  }
  await bundlePrograms(directory)
  return {
    directory,
    command: join(folderOf('concordat'), 'bin/cli/main.js'),
    versions: Object.fromEntries(['concordat', ...DRIVERS].map((name) => [name, manifestOf(folderOf(name)).version])),
    tarballSha256: createHash('sha256')
      .update(readFileSync(join(directory, filename)))
      .digest('hex'),
    programOf: (name) => join(directory, `${name}.js`),
  }
}

function manifestOf(folder: string): { readonly version: string; readonly devDependencies: Record<string, string> } {
  return JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))
}

export async function bundlePrograms(outdir: string, programs: readonly ProgramName[] = PROGRAMS): Promise<void> {
  const { metafile } = await build({
    absWorkingDir: root,
    entryPoints: programs.map((name) => `lab/evidence/application/${name}.ts`),
    outdir,
    bundle: true,
    packages: 'external',
    platform: 'node',
    format: 'esm',
    // The repository's tsconfig.json maps `concordat` to the sources.
    tsconfigRaw: {},
    metafile: true,
    logLevel: 'error',
  })
  const leaked = Object.keys(metafile.inputs).find((file) => /^(src|dist|bin|entry)\//.test(file) && file !== PRNG)
  if (leaked !== undefined) throw new Error(`an application imports ${leaked} instead of the installed package`)
}
