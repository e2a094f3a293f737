import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { program } from '../support/program.support.ts'

/** From version 12 on, NestJS itself is only an ES module. */
const NESTJS = JSON.parse(
  readFileSync(new URL('../../node_modules/@nestjs/common/package.json', import.meta.url), 'utf8'),
)

const PLACES = [
  'concordat',
  ...[
    'postgres',
    'mysql',
    'mongodb',
    'participant',
    'http',
    'joining',
    'kv',
    'saga',
    'messages',
    ...(NESTJS.type === 'module' ? [] : ['nestjs', 'nestjs-cls']),
    'prisma',
    'mongoose',
    'typeorm',
    'mikro-orm',
    'testing',
    'brokers',
    'otel',
  ].map((name) => `concordat/${name}`),
]

/** What `code` prints in a CommonJS program. */
function run(code: string, ...flags: readonly string[]): string {
  // Says so when the build is missing or old.
  program()
  const cwd = fileURLToPath(new URL('../..', import.meta.url))
  return execFileSync(process.execPath, [...flags, '-e', code], { cwd, encoding: 'utf8' }).trim()
}

test('a program that cannot require() an ES module, such as Jest, finds the package as CommonJS', () => {
  const code = `for (const place of ${JSON.stringify(PLACES)}) if (require(place).__esModule !== true) console.log(place)
    console.log(typeof require('concordat').Concordat, require.resolve('concordat').includes('commonjs'))`
  expect(run(code, '--no-experimental-require-module')).toBe('function true')
})

test('in Node itself a process has one copy, however it is loaded', () => {
  const code = `import('concordat').then(({ Concordat }) => console.log(Concordat === require('concordat').Concordat))`
  expect(run(code)).toBe('true')
})
