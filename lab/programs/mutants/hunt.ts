import { linkSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { stripped } from '../../../scripts/lib/strip-types.mjs'
import { applyEdit } from '../../sim/mutants/mutant.ts'
import { type AnyRound, generateAnyRound } from '../families.ts'
import type { Lane } from '../lane.ts'
import { allCellsMatching } from '../matrix.ts'
import type { Check } from '../oracle.ts'
import type { AnyMutant } from './mutant.ts'

const ROOT = fileURLToPath(new URL('../../../', import.meta.url))
const EXPORTS = 'src/exports'
/** What a copy of the package needs. */
const FILES = readdirSync(join(ROOT, 'src'), { recursive: true, encoding: 'utf8' })
  .filter((file) => /(?<!\.test)\.ts$/.test(file))
  .map((file) => `src/${file}`)
  .concat('package.json')
const ROUND_PROGRAMS = 40
/** How many programs may be generated to find one of a rare shape. */
const CANDIDATES_MAX = 500
/** The first round usually finds a mutant. */
const ROUNDS_MAX = 100
/** Mutants may hang, so the first limit is short. On a busy machine it could end every round early, so it doubles after each hang. */
const PATIENCE_MS = 3_000
const PATIENCE_MS_MAX = 30_000
/** A mutant's worker lives for a second or two, in which optimizing costs more than it saves. */
const FLAGS = ['--no-opt', '--no-maglev']
/** A leak or an uncaught exception belongs to no single program. */
const CHECKS_OF_ROUND: readonly Check[] = ['leaked-connection', 'left-in-transaction', 'crash']

/** Runs generated programs against a mutant until one fails the expected check. @returns all checks that failed */
export async function hunt(mutant: AnyMutant, lane: Lane, seed: number): Promise<Check[]> {
  // Below the root, where the copy finds the packages.
  mkdirSync(join(ROOT, '.tmp'), { recursive: true })
  const entry = mkdtempSync(join(ROOT, '.tmp/mutant-'))
  try {
    await copySource(mutant, entry)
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
  // A larger count only appends programs, and most shapes need far fewer candidates than the maximum.
  for (let candidates = 1; ; candidates = Math.min(4 * candidates, CANDIDATES_MAX)) {
    const focus = { only: [hazard], isStrict }
    const round = generateAnyRound(allCellsMatching(cell)[0]!, seed, candidates * roundPrograms, focus)
    // The mutant's cell determines the family of both the round and the shape.
    const programs = round.programs.filter((program) => shape?.(program as never) ?? true).slice(0, roundPrograms)
    if (programs.length === roundPrograms || candidates === CANDIDATES_MAX) return { ...round, programs } as AnyRound
  }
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

/** Links the source into `folder`, except for the files that the mutant changes. Bundling it would double the cost of a hunt. */
async function copySource(mutant: AnyMutant, folder: string): Promise<void> {
  const sources = mutatedSources(mutant)
  for (const each of new Set(FILES.map(dirname))) mkdirSync(join(folder, each), { recursive: true })
  for (const file of FILES) {
    const [original, copy] = [join(ROOT, file), join(folder, file)]
    const source = sources.get(original)
    if (source === undefined) linkSync(original, copy)
    else {
      writeFileSync(copy, source)
      // Otherwise the worker would load the compiler.
      await stripped(copy)
    }
  }
  for (const file of FILES.filter((each) => dirname(each) === EXPORTS))
    writeFileSync(join(folder, `${basename(file, '.ts')}.js`), `export * from './${file}'`)
}
