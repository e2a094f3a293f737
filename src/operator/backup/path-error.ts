import { ConcordatError, toError } from '../../base/index.ts'

/** A file or directory that the operator specified can't be used. */
export class PathUnusableError extends ConcordatError {
  readonly code = 'PATH_UNUSABLE'
}

/**
 * Error codes that indicate a wrong path. Those of a full or failing disk are excluded: they may occur after data has
 * changed.
 */
const WRONG_PATH: ReadonlySet<string | undefined> = new Set([
  'ENOENT',
  'ENOTDIR',
  'EISDIR',
  'EEXIST',
  'EACCES',
  'EPERM',
  'EROFS',
  'ELOOP',
  'ENAMETOOLONG',
])

/**
 * Runs `work` on a path that an operator typed, and turns errors caused by a wrong path into a readable error.
 *
 * @throws PathUnusableError, and all other errors unchanged
 */
export async function atPath<T>(path: string, use: 'read' | 'written', work: () => Promise<T>): Promise<T> {
  try {
    return await work()
  } catch (cause) {
    if (cause instanceof ConcordatError || !WRONG_PATH.has((cause as NodeJS.ErrnoException).code)) throw cause
    throw new PathUnusableError(
      `${path} can't be ${use} (${toError(cause).message}). Nothing was changed. Check the path and its permissions.`,
      { cause },
    )
  }
}
