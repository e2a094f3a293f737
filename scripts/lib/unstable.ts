// Debian unstable as a source of servers for the test suites. apt checks the signatures. It keeps its state in a temporary
// folder, so no privileges are needed and nothing on the machine changes.
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

const KEYRING = '/usr/share/keyrings/debian-archive-keyring.gpg'
const COMMAND_MS_MAX = 900_000

/** apt's options, once the package list is fetched. */
let options: readonly string[] | undefined

/** Runs apt-get or apt-cache, which see Debian unstable and no installed package. Throws an error that says why that failed. */
export function unstableApt(command: string, args: readonly string[], cwd?: string): string {
  options ??= update()
  return run(command, [...options, ...args], cwd)
}

function update(): string[] {
  if (!existsSync('/usr/bin/apt-get') || !existsSync(KEYRING)) throw new Error('this is not a Debian system')
  const state = mkdtempSync(join(tmpdir(), 'concordat-apt-'))
  process.once('exit', () => rmSync(state, { recursive: true, force: true }))
  for (const name of ['lists/partial', 'archives/partial']) mkdirSync(join(state, name), { recursive: true })
  writeFileSync(join(state, 'status'), '')
  writeFileSync(join(state, 'sources.list'), `deb [signed-by=${KEYRING} target=Packages] ${mirror()} sid main\n`)
  const given = Object.entries({
    'Dir::State': state,
    'Dir::State::status': join(state, 'status'),
    'Dir::Cache': state,
    // Container images turn this cache off, and then each command parses the list again.
    'Dir::Cache::pkgcache': 'pkgcache.bin',
    'Dir::Etc::sourcelist': join(state, 'sources.list'),
    'Dir::Etc::sourceparts': '/dev/null',
    'APT::Install-Recommends': '0',
    'APT::Sandbox::User': '',
    'Debug::NoLocking': '1',
  }).flatMap(([name, value]) => ['-o', `${name}=${value}`])
  run('apt-get', [...given, 'update'])
  return given
}

/** The mirror that this machine takes its packages from. */
function mirror(): string {
  const lines = run('apt-get', ['indextargets', '--format', '$(REPO_URI)', 'Created-By: Packages']).split('\n')
  const found = lines.find((line) => /\/debian\/?$/.test(line))
  if (found === undefined) throw new Error('apt knows no mirror of Debian')
  return found
}

/** Returns the command's output; throws if it fails. */
export function run(command: string, args: readonly string[], cwd?: string): string {
  const env = { ...process.env, LC_ALL: 'C', DEBIAN_FRONTEND: 'noninteractive' }
  const { status, stdout, stderr, error } = spawnSync(command, args, {
    encoding: 'utf8',
    cwd,
    env,
    timeout: COMMAND_MS_MAX,
  })
  if (error) throw error
  if (status !== 0)
    throw new Error(`${command} exited with code ${status}: ${(stderr.trim() || stdout.trim()).split('\n').at(-1)}`)
  return stdout
}
