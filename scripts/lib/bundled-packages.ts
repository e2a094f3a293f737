// `bin` contains copies of other packages, which a package manager cannot see. Their licenses and a bill of materials go with them.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

interface Manifest {
  readonly name: string
  readonly version: string
  readonly license: string
}

const PACKAGE = /^(.*node_modules\/(?:@[^/]+\/)?[^/]+)\//

/** Writes `bin/LICENSES.txt` and `bin/sbom.cdx.json` for the packages to which these files belong. */
export function describeBundledPackages(root: string, files: readonly string[]): void {
  const folders = [...new Set(files.flatMap((file) => PACKAGE.exec(file)?.[1] ?? []))]
    .sort()
    .map((each) => join(root, each))
  writeFileSync(join(root, 'bin/LICENSES.txt'), folders.map(licenseOf).join(`\n${'-'.repeat(80)}\n`))
  const sbom = {
    bomFormat: 'CycloneDX',
    specVersion: '1.6',
    version: 1,
    metadata: { component: componentOf(root) },
    components: folders.map(componentOf),
  }
  writeFileSync(join(root, 'bin/sbom.cdx.json'), `${JSON.stringify(sbom, null, 2)}\n`)
}

function manifestOf(folder: string): Manifest {
  return JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))
}

function licenseOf(folder: string): string {
  const { name, version, license } = manifestOf(folder)
  const file = readdirSync(folder).find((each) => /^licen[cs]e/i.test(each))
  if (file === undefined) throw new Error(`${name} has no license file: its text must be shipped with bin`)
  return `${name} ${version} (${license})\n\n${readFileSync(join(folder, file), 'utf8').trim()}\n`
}

function componentOf(folder: string): object {
  const { name, version, license } = manifestOf(folder)
  const purl = `pkg:npm/${name.replace('@', '%40')}@${version}`
  return { type: 'library', name, version, purl, licenses: [{ expression: license }] }
}
