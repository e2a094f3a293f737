// Builds the previous release from the git history, for the upgrade tests in `test/compat`.
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { CACHE } from './cache.ts'
import { root } from './prepare.ts'

/** The commit of the latest release. Update it after each release. */
export const PREVIOUS_RELEASE = '8e823145'

/** The built package, with the libraries of its own lock file. It is outside the repository, so it cannot load today's. */
export const previousReleaseFolder = join(CACHE, `release-${PREVIOUS_RELEASE}`)

export const RELEASE_NEEDS = {
  'previous-release': {
    what: `a build of the previous release (${PREVIOUS_RELEASE})`,
    isMet: (): boolean => existsSync(previousReleaseFolder),
    install: buildPreviousRelease,
    hint: "It is built from the git history, so it needs git, tar, a full clone and npm's registry",
  },
}

/** The folder appears atomically, so an interrupted build never counts as installed. */
function buildPreviousRelease(): void {
  requireCommit()
  const draft = `${previousReleaseFolder}.${process.pid}`
  try {
    mkdirSync(draft, { recursive: true })
    run('git', ['archive', '--output', join(draft, 'sources.tar'), PREVIOUS_RELEASE], root)
    run('tar', ['-xf', 'sources.tar'], draft)
    rmSync(join(draft, 'sources.tar'))
    // The root has the build tools and the drivers. Only the release's own tests need its workspaces.
    run(
      'npm',
      ['ci', '--workspaces=false', '--include=dev', '--ignore-scripts', '--prefer-offline', '--no-audit'],
      draft,
    )
    markVersion(draft)
    run('npm', ['run', 'build'], draft)
    if (!existsSync(previousReleaseFolder)) renameSync(draft, previousReleaseFolder)
  } finally {
    rmSync(draft, { recursive: true, force: true })
  }
}

function requireCommit(): void {
  if (spawnSync('git', ['cat-file', '-e', `${PREVIOUS_RELEASE}^{commit}`], { cwd: root }).status === 0) return
  const isShallow = run('git', ['rev-parse', '--is-shallow-repository'], root) === 'true'
  throw new Error(
    isShallow
      ? `this clone is shallow and lacks the commit ${PREVIOUS_RELEASE}; run \`git fetch --unshallow\``
      : `the git history lacks the commit ${PREVIOUS_RELEASE}`,
  )
}

/** Appends the commit to the version, so that tests can tell the builds apart before the next version is set. */
function markVersion(checkout: string): void {
  const file = join(checkout, 'package.json')
  const manifest = JSON.parse(readFileSync(file, 'utf8')) as { readonly version: string }
  writeFileSync(file, JSON.stringify({ ...manifest, version: `${manifest.version}+${PREVIOUS_RELEASE}` }, null, 2))
}

/** @returns the command's stdout */
function run(command: string, args: readonly string[], cwd: string): string {
  const { status, stdout, stderr, error } = spawnSync(command, args, { cwd, encoding: 'utf8' })
  if (status === 0) return stdout.trim()
  throw new Error(`\`${command} ${args.join(' ')}\` failed: ${error?.message ?? `${stdout}${stderr}`.trim()}`)
}
