// Debian packages that some suites need. Root installs them; other users get the command, and the suites are skipped.
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'

export function hasProgram(name) {
  const places = [...(process.env.PATH ?? '').split(':'), '/usr/sbin', '/usr/local/sbin']
  return places.some((place) => existsSync(join(place, name)))
}

/**
 * @param missing names what is not installed
 * @param skipped names what is skipped without it, in the plural
 */
export function installPackages(packages, missing, skipped) {
  const args = ['install', '-y', '--no-install-recommends', ...packages]
  const command = `apt-get ${args.join(' ')}`
  const canInstall = process.getuid?.() === 0 && existsSync('/usr/bin/apt-get')
  if (!canInstall) {
    console.error(
      `concordat: ${missing} is not on this machine, so ${skipped} are skipped. To run them: sudo ${command}`,
    )
    return
  }
  console.error(`concordat: installing ${missing} for ${skipped} (${command}) …`)
  const env = { ...process.env, DEBIAN_FRONTEND: 'noninteractive' }
  const quiet = { stdio: ['ignore', 'ignore', 2], env }
  // An old package list names versions that are gone: refresh it only when the first try fails.
  const install = () => spawnSync('apt-get', args, quiet).status
  if (install() === 0) return
  spawnSync('apt-get', ['update'], quiet)
  if (install() !== 0) console.error(`concordat: that failed; ${skipped} are skipped. By hand: ${command}`)
}
