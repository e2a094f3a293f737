import { cpSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { applyEdit, type Edit } from '../../lab/sim/mutants/mutant.ts'
import { buildBundles } from '../../scripts/lib/bundles.ts'
import { root } from '../lib/built.ts'

/** Builds a copy of this clone's source with edits. @returns its path, which is in `parent` */
export async function buildEdited(parent: string, edits: readonly Edit[]): Promise<string> {
  const path = mkdtempSync(join(parent, 'build-'))
  for (const part of ['package.json', 'tsconfig.json', 'src', 'entry', 'dist/if-this-file-is-missing'])
    cpSync(join(root, part), join(path, part), { recursive: true })
  symlinkSync(join(root, 'node_modules'), join(path, 'node_modules'), 'junction')
  for (const edit of edits) {
    const file = join(path, edit.file)
    writeFileSync(file, applyEdit(readFileSync(file, 'utf8'), edit))
  }
  await buildBundles(path)
  return path
}
