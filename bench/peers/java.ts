import { type SpawnSyncReturns, spawnSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../lib/built.ts'
import { progress } from '../lib/report.ts'
import { CannotRunError } from '../lib/run.ts'

const FOLDER = join(root, 'bench/peers')
const BUILT = join(FOLDER, 'target')
/** The sources that were built last. */
const STAMP = join(BUILT, 'built-from')
const JAVA_MIN = 25

/**
 * Builds the Java applications, unless it was done before.
 *
 * @returns their class path
 * @throws CannotRunError
 */
export function buildJava(): string {
  checkJava()
  const sources = readdirSync(FOLDER).filter((name) => /\.(java|xml)$/.test(name))
  const text = sources.map((name) => readFileSync(join(FOLDER, name), 'utf8')).join('\n')
  if (!existsSync(STAMP) || readFileSync(STAMP, 'utf8') !== text) {
    runMaven()
    writeFileSync(STAMP, text)
  }
  return [join(BUILT, 'classes'), join(BUILT, 'lib', '*')].join(process.platform === 'win32' ? ';' : ':')
}

function checkJava(): void {
  // For example `openjdk version "25.0.3" 2026-04-21`, on stderr.
  const { stderr } = run('java', ['-version'])
  const version = Number(/version "(\d+)/.exec(stderr ?? '')?.[1] ?? 0)
  if (version >= JAVA_MIN) return
  const found = version === 0 ? 'there is no `java` on PATH' : `\`java\` on PATH is version ${version}`
  throw new CannotRunError(
    `${found}. Narayana and Atomikos need Java ${JAVA_MIN} or newer (Debian: apt install default-jdk-headless maven).`,
  )
}

function runMaven(): void {
  if (run('mvn', ['-version']).status !== 0) {
    throw new CannotRunError(
      'there is no working `mvn` on PATH. Maven builds the applications with Narayana and Atomikos (Debian: apt install maven).',
    )
  }
  progress(
    'peers: Maven builds the Java applications; the first time it downloads their libraries, which takes minutes',
  )
  const goals = [
    'clean',
    'compile',
    'dependency:copy-dependencies',
    '-DincludeScope=runtime',
    `-DoutputDirectory=${BUILT}/lib`,
  ]
  const { status, stdout } = run('mvn', ['--quiet', '--batch-mode', '--file', FOLDER, ...goals])
  if (status !== 0) throw new CannotRunError(`Maven could not build ${FOLDER}:\n${stdout}`)
}

function run(program: string, args: readonly string[]): SpawnSyncReturns<string> {
  return spawnSync(program, args, { encoding: 'utf8' })
}
