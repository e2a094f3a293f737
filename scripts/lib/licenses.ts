// `bin` contains copies of other packages. Their licences ask to be shipped with them.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const PACKAGE = /^(.*node_modules\/(?:@[^/]+\/)?[^/]+)\//

/** Writes the licences of all packages to which these files belong to `bin/LICENSES.txt`. */
export function writeLicenses(root, files) {
  const folders = new Set(files.flatMap((file) => PACKAGE.exec(file)?.[1] ?? []))
  const texts = [...folders].sort().map((folder) => licenseOf(join(root, folder)))
  writeFileSync(join(root, 'bin/LICENSES.txt'), texts.join(`\n${'-'.repeat(80)}\n`))
}

function licenseOf(folder) {
  const { name, version, license } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))
  const file = readdirSync(folder).find((each) => /^licen[cs]e/i.test(each))
  if (file === undefined) throw new Error(`${name} has no licence file: its text must be shipped with bin`)
  return `${name} ${version} (${license})\n\n${readFileSync(join(folder, file), 'utf8').trim()}\n`
}
