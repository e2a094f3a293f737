import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { build } from 'esbuild'
import { DECIDING_MUTANTS } from '../sim/mutants/deciding-database.ts'
import { applyEdit, type Edit, edit } from '../sim/mutants/mutant.ts'
import type * as production from './product.ts'
import type { SCRIPTS } from './scripts.ts'

/** A mistake in the production code, for which the model must reject a trace. */
export interface TraceMutant {
  readonly name: string
  readonly edits: readonly Edit[]
  readonly script: keyof typeof SCRIPTS
  /** What the model cannot do in that trace. */
  readonly step: string
  /** Whether the databases agree in the end. Then no check of the final data would find the mistake. */
  readonly isAtomic: boolean
}

const ROOT = fileURLToPath(new URL('../../', import.meta.url))
const COMMITTER = 'src/client/commit/database-committer.ts'
const DECIDE = "const failure = await tracing.step('decide'"

function ofSimulator(name: string): Pick<TraceMutant, 'name' | 'edits'> {
  return { name, edits: DECIDING_MUTANTS.find((each) => each.name === name)!.edits }
}

export const TRACE_MUTANTS: readonly TraceMutant[] = [
  {
    name: 'commit-before-decision',
    edits: [edit(COMMITTER, DECIDE, `await this.finish(tx, 'commit')\n${DECIDE}`)],
    script: 'a commit',
    step: 'the commit is known',
    isAtomic: true,
  },
  {
    name: 'report-commit-early',
    edits: [
      edit(
        COMMITTER,
        DECIDE,
        `return void this.#decideInDatabase(tx, deciding, waitMs).then(() => this.finish(tx, 'commit'), () => {})\n${DECIDE}`,
      ),
    ],
    script: 'a commit',
    step: 'the commit is known',
    isAtomic: true,
  },
  {
    ...ofSimulator('inquiry-only-reads'),
    script: 'a crash before COMMIT',
    step: 'a rollback is known to be safe',
    isAtomic: true,
  },
  {
    // The simulator runs no SQL, and so cannot have this variant of the model.
    name: 'delete-abort-rows',
    edits: [
      edit('src/databases/sql/decisions/sql-decision-tables.ts', ' AND committed ORDER BY', ' ORDER BY'),
      edit('src/databases/postgres/decisions.ts', '::uuid[]) AND committed', '::uuid[])'),
    ],
    script: 'a crash before COMMIT',
    step: 'there is no row',
    isAtomic: true,
  },
  { ...ofSimulator('no-watermark'), script: 'a commit', step: 'the abort is known', isAtomic: true },
  {
    ...ofSimulator('rollback-without-answer'),
    script: 'a lost reply to COMMIT',
    step: 'a rollback is known to be safe',
    isAtomic: false,
  },
  {
    ...ofSimulator('decide-without-row'),
    script: 'recovery before the insert',
    step: 'client sends COMMIT',
    isAtomic: true,
  },
]

/** The sources that a mutant changes, by their paths. @throws Error if the code has changed under an edit */
export function mutatedSources({ edits }: TraceMutant): ReadonlyMap<string, string> {
  const sources = new Map<string, string>()
  for (const each of edits) {
    const path = join(ROOT, each.file)
    sources.set(path, applyEdit(sources.get(path) ?? readFileSync(path, 'utf8'), each))
  }
  return sources
}

/** The copy must not wrap `process.emit`, because other tests share this process. */
const ENTRY = `export * from './lab/traces/product.ts'
import { stopIntercepting } from './src/databases/sql/index.ts'
stopIntercepting()`

/** Loads a copy of the production code with the mutant's edits. */
export async function load(mutant: TraceMutant): Promise<typeof production> {
  const sources = mutatedSources(mutant)
  const filter = new RegExp(mutant.edits.map(({ file }) => `${file}$`).join('|'))
  // Two levels below the root, where a bundle finds the packages and `../../package.json`.
  mkdirSync(join(ROOT, '.tmp'), { recursive: true })
  const folder = mkdtempSync(join(ROOT, '.tmp/mutant-'))
  const outfile = join(folder, 'product.mjs')
  try {
    await build({
      stdin: { contents: ENTRY, resolveDir: ROOT },
      outfile,
      bundle: true,
      packages: 'external',
      // The coordinator is half of the code, and is not used.
      external: ['./embedded.ts'],
      platform: 'node',
      format: 'esm',
      plugins: [
        {
          name: 'mutant',
          setup: ({ onLoad }) => onLoad({ filter }, ({ path }) => ({ contents: sources.get(path)!, loader: 'ts' })),
        },
      ],
      logLevel: 'error',
    })
    return await import(pathToFileURL(outfile).href)
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}
