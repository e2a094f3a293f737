import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { applyEdit } from '../sim/mutants/mutant.ts'

/** A bug that is planted in the installed package. */
export interface PackageMutant {
  readonly mistake: string
  /** The run that finds it. */
  readonly run: string
  /** Text of the bundled JavaScript. It occurs exactly once. */
  readonly find: string
  readonly replace: string
}

export const MUTANTS: Readonly<Record<string, PackageMutant>> = {
  'recovery-rolls-back': {
    mistake: 'recovery rolls back the branches of a dead process even if its transaction has committed',
    run: 'bank',
    find: 'branch.end(isCommitted ? "commit" : "abort")',
    replace: 'branch.end("abort")',
  },
  'no-answer-is-abort': {
    mistake: 'the client takes a COMMIT of the deciding database that gets no answer for an abort',
    run: 'bank',
    find: 'if (end.kind === "aborted") return { kind: "aborted", error: votedAbort(',
    replace: 'return { kind: "aborted", error: votedAbort(',
  },
  'strays-commit': {
    mistake:
      'recovery commits every branch that a committed transaction has in a service, even if its row does not list it',
    run: 'services',
    find: 'verdict === "committed" && (branch.isListed === void 0 || await branch.isListed())',
    replace: 'verdict === "committed"',
  },
  'key-runs-again': {
    mistake: 'a call runs its callback although its idempotency key has been committed',
    run: 'exactly-once',
    find: 'if (reservation !== "reserved") {',
    replace: 'if (false) {',
  },
  'inbox-runs-again': {
    mistake: 'the inbox processes a message although it has recorded its id',
    run: 'exactly-once',
    find: 'if (!await this.#table.add(send, this.#name, id)) return false;',
    replace: 'await this.#table.add(send, this.#name, id);',
  },
}

/** The file of a built package that a mutant changes, with its new text. @throws Error if the code has changed under the mutant */
export function mutated(packageFolder: string, { find, replace }: PackageMutant): { file: string; text: string } {
  const files = ['bin/parts', 'dist/exports']
    .flatMap((folder) => readdirSync(join(packageFolder, folder)).map((name) => join(packageFolder, folder, name)))
    .filter((file) => file.endsWith('.js') && readFileSync(file, 'utf8').includes(find))
  const [file] = files
  if (file === undefined || files.length > 1)
    throw new Error(`${files.length} files of the package contain what the mutant changes:\n${find}`)
  return { file, text: applyEdit(readFileSync(file, 'utf8'), { file, find, replace }) }
}
