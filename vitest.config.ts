import { rmSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { defineConfig } from 'vitest/config'
import { ResultsReporter } from './lab/results/reporter.ts'
import { NEEDS } from './scripts/lib/needs.ts'
import { COMPILE_CACHE } from './scripts/lib/prepare.ts'
import { LongestFirst } from './test/support/sequence.support.ts'

const root = fileURLToPath(new URL('.', import.meta.url)).replace(/[^\w/]/g, '\\$&')
const source = (path: string): string => fileURLToPath(new URL(`src/exports/${path}.ts`, import.meta.url))

/**
 * Node itself loads the production code. In Vitest's module runner each use of an import is a chain of getters, and the simulator
 * takes twice as long. The gateway has JSX, which only Vitest compiles, and the commands import it.
 */
const LOADED_BY_NODE = new RegExp(`^${root}(src|lab)/(?!operator/(gateway|cli)/).*(?<!\\.test)\\.ts$`)

/** These flags save up to a tenth of a worker's CPU time. Each major version of V8 has its own, and an unknown one ends the process. */
const V8_FLAGS = process.versions.node.startsWith('26.')
  ? [
      '--initial-old-space-size=512',
      '--min-semi-space-size=32',
      '--single-threaded-gc',
      '--no-flush-bytecode',
      '--no-memory-reducer',
    ]
  : []

const runFolder = fileURLToPath(new URL(`.tmp/run-${process.pid}`, import.meta.url))
const removeRunFolder = (): void => rmSync(runFolder, { recursive: true, force: true, maxRetries: 3 })
// A killed run may have had the same pid.
removeRunFolder()
process.on('exit', removeRunFolder)

const isLong = process.env.CONCORDAT_TESTS === 'long'
const needs = Object.entries(NEEDS)
const unmet = needs.filter(([, need]) => !need.isMet()).map(([name]) => name)

export default defineConfig({
  resolve: {
    // Examples import the package by its name, as its users do; tests that load them want what is here now.
    alias: [
      { find: /^concordat$/, replacement: source('concordat') },
      { find: 'concordat/prisma', replacement: source('prisma') },
      { find: 'concordat/typeorm', replacement: source('typeorm') },
      { find: 'concordat/mikro-orm', replacement: source('mikro-orm') },
      { find: 'concordat/postgres', replacement: source('postgres') },
      { find: 'concordat/mysql', replacement: source('mysql') },
      { find: 'concordat/mongodb', replacement: source('mongodb') },
      { find: 'concordat/mongoose', replacement: source('mongoose') },
    ],
  },
  test: {
    env: {
      ...Object.fromEntries(needs.flatMap(([, { variable, find }]) => (variable ? [[variable, find?.() ?? '']] : []))),
      CONCORDAT_UNMET_NEEDS: unmet.join(),
      // Node reads these certificates at each start, which doubles the time that it takes. Only tests that run npm need them.
      NODE_EXTRA_CA_CERTS: '',
      CONCORDAT_NPM_CA_CERTS: process.env.NODE_EXTRA_CA_CERTS ?? '',
      // Tests start thousands of processes, and this saves a quarter of each start.
      NODE_COMPILE_CACHE: COMPILE_CACHE,
      CONCORDAT_RUN_FOLDER: runFolder,
    },
    server: { deps: { external: [LOADED_BY_NODE] } },
    setupFiles: ['test/support/each-file.support.ts'],
    include: ['{src,lab,test}/**/*.test.ts'],
    tags: [
      { name: 'slow', description: '`npm test` leaves it to `npm run test:slow`' },
      { name: 'search', description: '`npm run test:long` repeats it with a larger amount' },
      { name: 'long', description: 'only `npm run test:long` runs it', ...(!isLong && { skip: true }) },
      ...needs.map(([name, { what }]) => ({
        name,
        description: `needs ${what}`,
        ...(unmet.includes(name) && { skip: true }),
      })),
    ],
    reporters: ['default', new ResultsReporter(unmet)],
    // Limits for what hangs, not for what is slow: the machine may have other work. So no test sets a shorter one.
    // In the long run, one test may simulate hundreds of seeds.
    testTimeout: isLong ? 3_600_000 : 900_000,
    hookTimeout: 900_000,
    expect: { poll: { timeout: 120_000 } },
    pool: 'forks',
    // Modules are loaded once for each worker, not for each file: a minute less. So no file may leave anything behind.
    isolate: false,
    // More than two cores: tests of processes and databases wait for half of their time, for elections, deadlines and disks.
    // The slow ones wait even more.
    maxWorkers: process.env.CONCORDAT_TESTS === 'quick' ? 3 : 5,
    execArgv: V8_FLAGS,
    sequence: { sequencer: LongestFirst },
  },
})
