/** Codes of a coordinator whose log is damaged. It starts again in doubt and is rebuilt. */
const DAMAGE_CODES: ReadonlySet<string> = new Set(['WAL_DAMAGED', 'REPLICA_LOG_MALFORMED', 'SNAPSHOT_DAMAGED'])

/** Codes of a coordinator whose data directory the others refuse. It needs an operator. */
const REFUSAL_CODES: ReadonlySet<string> = new Set([
  // The damage was at the end of the log and looked like a torn write, but the other nodes know of later entries.
  'NODE_STORE_OLD',
  // The damage hit the header of the first segment, and with it the directory's store id.
  'NODE_STORE_CHANGED',
])

/** The stable code of an error, or its name. */
export function codeOf(error: Error): string {
  const { code } = error as { readonly code?: unknown }
  return typeof code === 'string' ? code : error.name
}

/** Whether the others refuse this coordinator's directory, so that a restart does not help. */
export function isRefusedForGood(error: Error | undefined): boolean {
  return error !== undefined && REFUSAL_CODES.has(codeOf(error))
}

/** Codes of errors from the disk. */
const DISK_CODES: ReadonlySet<string> = new Set(['WAL_FAILED', 'EIO', 'ENOSPC'])

/**
 * Whether a fault explains this end of a coordinator: a disk error in this run, or damage. Any other unexpected end is
 * a bug.
 */
export function isExcused<Node extends { readonly errorsInRun: number }>(
  node: Node,
  error: Error,
  atlas: { isDamaged(node: Node): boolean },
): boolean {
  const code = codeOf(error)
  if (DAMAGE_CODES.has(code) || REFUSAL_CODES.has(code)) return atlas.isDamaged(node)
  return DISK_CODES.has(code) && (node.errorsInRun > 0 || atlas.isDamaged(node))
}
