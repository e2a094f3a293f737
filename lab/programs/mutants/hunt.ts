import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { type BuildOptions, build, type Plugin } from 'esbuild'
import { applyEdit } from '../../sim/mutants/mutant.ts'
import { type AnyRound, generateAnyRound } from '../families.ts'
import type { Lane } from '../lane.ts'
import { allCellsMatching } from '../matrix.ts'
import type { Check } from '../oracle.ts'
import type { AnyMutant } from './mutant.ts'

const ROOT = fileURLToPath(new URL('../../../', import.meta.url))
const ENTRIES = [
  'concordat',
  'postgres',
  'mysql',
  'mongodb',
  'mongoose',
  'messages',
  'brokers',
  'saga',
  'prisma',
  'typeorm',
  'mikro-orm',
  'nestjs',
  'nestjs-cls',
]
const FLEET_ENTRIES = [...ENTRIES, 'server', 'joining', 'participant', 'http']
const JOINED_ENTRIES = ['concordat', 'postgres', 'mysql', 'server', 'joining', 'participant', 'http', 'messages']
const ROUND_PROGRAMS = 40
/** How many programs are generated to find one of a rare shape. */
const CANDIDATES = 500
/** The first round usually finds a mutant. */
const ROUNDS_MAX = 100
/** Mutants may hang, so the first limit is short. On a busy machine it could end every round early, so it doubles after each hang. */
const PATIENCE_MS = 3_000
const PATIENCE_MS_MAX = 30_000
/** A mutant's worker lives for a second or two. Without the optimizing compiler, a hunt takes about a sixth less CPU time. */
const FLAGS = ['--no-opt']
/** With them, esbuild's process needs about a third less CPU time. */
const GO_SETTINGS = { GOGC: '800', GOMAXPROCS: '1' }
/** A leak or an uncaught exception belongs to no single program. */
const CHECKS_OF_ROUND: readonly Check[] = ['leaked-connection', 'left-in-transaction', 'crash']

/** Runs generated programs against a mutant until one fails the expected check. @returns all checks that failed */
export async function hunt(mutant: AnyMutant, lane: Lane, seed: number): Promise<Check[]> {
  // Two levels below the root, where a bundle finds the packages and `../../package.json`.
  mkdirSync(join(ROOT, '.tmp'), { recursive: true })
  const entry = mkdtempSync(join(ROOT, '.tmp/mutant-'))
  try {
    await bundle(mutant, entry)
    const failed = new Set<Check>()
    let patienceMs = mutant.patienceMs ?? PATIENCE_MS
    for (let index = 0; index < ROUNDS_MAX && !failed.has(mutant.check); index++) {
      const { violations, outcomes } = await lane.run(roundFor(mutant, seed + index), {
        entry,
        flags: FLAGS,
        patienceMs,
      })
      if (violations.some(({ check }) => check === 'hang')) patienceMs = Math.min(2 * patienceMs, PATIENCE_MS_MAX)
      // A mutant that cannot even start proves nothing.
      for (const { check, program } of outcomes.length > 0 ? violations : [])
        if (program !== undefined || CHECKS_OF_ROUND.includes(check)) failed.add(check)
    }
    return [...failed]
  } finally {
    rmSync(entry, { recursive: true, force: true })
  }
}

/** Generates the programs with which a hunt searches for a mutant. */
export function roundFor(
  { cell, hazard, shape, isStrict = true, roundPrograms = ROUND_PROGRAMS }: AnyMutant,
  seed: number,
): AnyRound {
  const count = shape ? CANDIDATES * roundPrograms : roundPrograms
  const round = generateAnyRound(allCellsMatching(cell)[0]!, seed, count, { only: [hazard], isStrict })
  // The mutant's cell determines the family of both the round and the shape.
  const programs = round.programs.filter((program) => shape?.(program as never) ?? true).slice(0, roundPrograms)
  return { ...round, programs } as AnyRound
}

/** The sources that a mutant changes, by their paths. @throws Error if the code has changed under an edit */
export function mutatedSources({ edits }: AnyMutant): Map<string, string> {
  const sources = new Map<string, string>()
  for (const edit of edits) {
    const path = join(ROOT, edit.file)
    sources.set(path, applyEdit(sources.get(path) ?? readFileSync(path, 'utf8'), edit))
  }
  return sources
}

async function bundle(mutant: AnyMutant, outdir: string): Promise<void> {
  const sources = mutatedSources(mutant)
  const filter = new RegExp(mutant.edits.map(({ file }) => `${file}$`).join('|'))
  const plugin: Plugin = {
    name: 'mutant',
    setup: ({ onLoad }) => onLoad({ filter }, ({ path }) => ({ contents: sources.get(path)!, loader: 'ts' })),
  }
  const entries = mutant.cell.includes('joined')
    ? JOINED_ENTRIES
    : mutant.cell.includes('fleet')
      ? FLEET_ENTRIES
      : ENTRIES
  await buildCheaply({
    entryPoints: entries.map((name) => join(ROOT, `src/exports/${name}.ts`)),
    outdir,
    bundle: true,
    splitting: true,
    packages: 'external',
    platform: 'node',
    format: 'esm',
    plugins: [plugin],
    logLevel: 'error',
  })
}

/** The first call starts esbuild's process. Other Go programs, such as etcd, must not inherit the settings. */
function buildCheaply(options: BuildOptions): Promise<unknown> {
  const unset = Object.entries(GO_SETTINGS).filter(([name]) => process.env[name] === undefined)
  for (const [name, value] of unset) process.env[name] = value
  try {
    return build(options)
  } finally {
    for (const [name] of unset) delete process.env[name]
  }
}
