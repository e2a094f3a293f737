import type { Profile } from '../faults/plan.ts'
import type { SceneName } from '../faults/targeted-scenes.ts'

/** One change to the source. */
export interface Edit {
  /** The path from the repository's root. */
  readonly file: string
  /** The text to replace. It occurs exactly once in the file. */
  readonly find: string
  readonly replace: string
}

/** A known mistake that the simulator must find. */
export interface Mutant {
  /** The name on the command line, in kebab-case. */
  readonly name: string
  /** What the changed program does wrong, in a sentence. */
  readonly mistake: string
  readonly edits: readonly Edit[]
  /** The profile whose runs can find it. Default: `databases`. */
  readonly profile?: Profile
  /** In the profile `targeted`, the scene that finds it. */
  readonly scene?: SceneName
  /** The variant of the model that makes the same mistake (docs/internals/models.md). */
  readonly variant?: string
}

/** Creates a mutant with one edit. */
export function mutant(name: string, mistake: string, file: string, find: string, replace: string): Mutant {
  return { name, mistake, edits: [{ file, find, replace }] }
}

/** Notes that a scene of the profile `targeted` finds a mutant. */
export function targeted(scene: SceneName, planted: Mutant): Mutant {
  return { ...planted, profile: 'targeted', scene }
}

export function edit(file: string, find: string, replace: string): Edit {
  return { file, find, replace }
}

/** Creates the mutant for a variant of the model, under the same name. */
export function variantOf(name: string, profile: Profile, mistake: string, ...edits: readonly Edit[]): Mutant {
  return { name, variant: name, profile, mistake, edits }
}

/** Notes that a mutant makes the mistake of a variant of the model. */
export function asVariant(variant: string, planted: Mutant): Mutant {
  return { ...planted, variant }
}

/**
 * Returns `source` with the edit applied.
 *
 * @throws Error when the text does not occur exactly once: the code has changed, and the mutant must be adapted
 */
export function applyEdit(source: string, { file, find, replace }: Edit): string {
  const at = source.indexOf(find)
  if (at < 0) throw new Error(`${file} does not contain what the mutant changes:\n${find}`)
  if (source.indexOf(find, at + 1) >= 0)
    throw new Error(`${file} contains more than once what the mutant changes:\n${find}`)
  return source.slice(0, at) + replace + source.slice(at + find.length)
}
