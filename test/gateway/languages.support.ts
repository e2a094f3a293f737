import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { programOf } from '../../scripts/lib/needs.ts'
import { root } from '../support/program.support.ts'

const examples = join(root, 'examples/http-transactions')
/** Kept between runs: the driver is fetched once. */
const kept = join(root, '.tmp/languages')

/** The command of the Python example. psycopg gets an environment of its own, unless the machine's Python has it. */
export function python(): readonly string[] {
  const script = join(examples, 'transfer.py')
  const own = join(kept, 'python/bin/python')
  for (const program of [programOf('python'), own])
    if (spawnSync(program, ['-c', 'import psycopg']).status === 0) return [program, script]
  execFileSync(programOf('python'), ['-m', 'venv', join(kept, 'python')])
  execFileSync(own, ['-m', 'pip', 'install', '-q', '--disable-pip-version-check', 'psycopg[binary]'])
  return [own, script]
}

/** Builds the Go example, and returns its command. */
export function go(): readonly string[] {
  const program = join(kept, 'go-transfer')
  mkdirSync(kept, { recursive: true })
  execFileSync(programOf('go'), ['build', '-o', program, '.'], { cwd: join(examples, 'go') })
  return [program]
}
