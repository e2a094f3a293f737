import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'

/** A heuristic identity for an application whose outbox has no `name`. Used only for a warning. */
export interface Program {
  /** From the nearest package.json. */
  readonly packageName: string
  readonly script: string
  /** A hash of the source of the function `publish`. */
  readonly publishHash: string
}

export function thisProgram(publish: unknown): Program {
  const script = process.argv[1] ?? ''
  return {
    packageName: packageNameIn(script === '' ? process.cwd() : dirname(script)),
    script: basename(script),
    publishHash: createHash('sha256').update(String(publish)).digest('hex').slice(0, 8),
  }
}

/** At most 110 characters. */
export function formatProgram({ packageName, script, publishHash }: Program): string {
  return [packageName.slice(-60), script.slice(-40), publishHash].map((part) => part.replaceAll('|', '')).join('|')
}

export function parseProgram(text: string): Program {
  const [packageName = '', script = '', publishHash = ''] = text.split('|')
  return { packageName, script, publishHash }
}

/**
 * A deploy may change `publish`, and a web server and its worker share it. So within one package, both the script and
 * `publish` must differ.
 */
export function isOtherApplication(a: Program, b: Program): boolean {
  return a.packageName !== b.packageName || (a.script !== b.script && a.publishHash !== b.publishHash)
}

function packageNameIn(folder: string): string {
  try {
    const { name } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as { readonly name?: unknown }
    if (typeof name === 'string') return name
  } catch {
    // No readable package.json in this folder.
  }
  return dirname(folder) === folder ? '' : packageNameIn(dirname(folder))
}
