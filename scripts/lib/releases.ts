// Builds the previous release from the git history, for the upgrade tests in `test/compat`.
import { spawnSync } from 'node:child_process'
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { root } from './prepare.ts'

/** The commit of the latest release. Update it after each release. */
export const PREVIOUS_RELEASE = '31a9d6f2'

/** The built package. It is below `node_modules`, so it finds the database drivers. */
export const previousReleaseFolder = join(root, 'node_modules/.cache/concordat', `release-${PREVIOUS_RELEASE}`)

/** What the build reads. */
const SOURCES = ['entry', 'scripts', 'src', 'package.json', 'tsconfig.json', 'tsconfig.build.json']
/** What the command and the entry points load. */
export const PACKAGE_FILES = ['entry', 'bin', 'dist/exports', 'dist/if-this-file-is-missing', 'package.json']

export const RELEASE_NEEDS = {
  'previous-release': {
    what: `a build of the previous release (${PREVIOUS_RELEASE})`,
    isMet: () => existsSync(previousReleaseFolder),
    install: buildPreviousRelease,
    hint: 'It is built from the git history, so it needs git, tar and a full clone',
  },
}

function buildPreviousRelease() {
  requireCommit()
  // Not in the cache folder, because esbuild ignores a `tsconfig.json` below `node_modules`.
  const checkout = mkdtempSync(join(tmpdir(), 'concordat-release-'))
  try {
    run('git', ['archive', '--output', join(checkout, 'sources.tar'), PREVIOUS_RELEASE, ...SOURCES], root)
    run('tar', ['-xf', 'sources.tar'], checkout)
    symlinkSync(join(root, 'node_modules'), join(checkout, 'node_modules'), 'junction')
    markVersion(checkout)
    run(process.execPath, ['scripts/build.ts'], checkout)
    copyToCache(checkout)
  } finally {
    rmSync(checkout, { recursive: true, force: true })
  }
}

function requireCommit() {
  if (spawnSync('git', ['cat-file', '-e', `${PREVIOUS_RELEASE}^{commit}`], { cwd: root }).status === 0) return
  const isShallow = run('git', ['rev-parse', '--is-shallow-repository'], root) === 'true'
  throw new Error(
    isShallow
      ? `this clone is shallow and lacks the commit ${PREVIOUS_RELEASE}; run \`git fetch --unshallow\``
      : `the git history lacks the commit ${PREVIOUS_RELEASE}`,
  )
}

/** Appends the commit to the version, so that tests can tell the builds apart before the next version is set. */
function markVersion(checkout) {
  const file = join(checkout, 'package.json')
  const manifest = JSON.parse(readFileSync(file, 'utf8'))
  writeFileSync(file, JSON.stringify({ ...manifest, version: `${manifest.version}+${PREVIOUS_RELEASE}` }, null, 2))
}

/** The folder appears atomically, so an interrupted build never counts as installed. */
function copyToCache(checkout) {
  const draft = `${previousReleaseFolder}.${process.pid}`
  try {
    mkdirSync(draft, { recursive: true })
    for (const path of PACKAGE_FILES) cpSync(join(checkout, path), join(draft, path), { recursive: true })
    if (!existsSync(previousReleaseFolder)) renameSync(draft, previousReleaseFolder)
  } finally {
    rmSync(draft, { recursive: true, force: true })
  }
}

/** @returns the command's stdout */
function run(command, args, cwd) {
  const { status, stdout, stderr, error } = spawnSync(command, args, { cwd, encoding: 'utf8' })
  if (status === 0) return stdout.trim()
  throw new Error(`\`${command} ${args.join(' ')}\` failed: ${error?.message ?? `${stdout}${stderr}`.trim()}`)
}
