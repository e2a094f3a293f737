import { CommanderError } from 'commander'
import { ConcordatError } from '../../base/index.ts'

/** Exit codes, documented in docs/reference/cli.md. */
export const ExitCode = {
  ok: 0,
  /** The command ran and found a problem. From a server: a failure that a restart may fix. */
  failed: 1,
  /** An operator must fix something first: an unknown flag, a bad configuration, another node's data directory. */
  usage: 2,
  /** Temporary; try again later: no coordinator answers, or another change is under way. */
  unavailable: 3,
  /** Interrupted by Ctrl-C (the shell convention, 128 + SIGINT). */
  stopped: 130,
} as const

/** Errors of the command line, configuration or data directory: neither a retry nor a restart fixes them. */
const PERMANENT: ReadonlySet<string> = new Set([
  'CONFIG_INVALID',
  'CERTIFICATES_CALL_INVALID',
  'INVALID_OPTIONS',
  'MALFORMED_ID',
  'REASON_MISSING',
  'NOT_CONFIRMED',
  'PATH_UNUSABLE',
  'SETTLE_CALL_INVALID',
  'SIGN_IN_REFUSED',
  'SETTLE_AGAINST_DECISION',
  'SETTLE_NO_DECISION',
  'DRIVER_MISSING',
  'DEMO_PARTS_MISSING',
  'RESOURCE_MISCONFIGURED',
  'TLS_FAILED',
  'FLEET_SPLIT',
  'NODE_REMOVED',
  'NODE_ID_RETIRED',
  'NODE_STORE_CHANGED',
  'NODE_STORE_OLD',
  'REPLICA_LOG_MALFORMED',
  'RECOVERY_UNFINISHED',
  'WAL_IDENTITY',
  'WAL_NOT_EMPTY',
  'WAL_VERSION',
  'SNAPSHOT_VERSION',
  'KV_NAME_CHANGED',
  'KV_STORE_MISMATCH',
  'KV_LOG_MALFORMED',
  'KV_RULES_CHANGED',
  'SAGA_CHECK',
])

/** The exit code that tells a supervisor or script how to react to `error`. */
export function exitCodeOf(error: unknown): number {
  if (error instanceof CommanderError) return error.exitCode === 0 ? ExitCode.ok : ExitCode.usage
  if (!(error instanceof ConcordatError)) return ExitCode.failed
  if (error.code === 'DEMO_INSTALL_STOPPED') return ExitCode.stopped
  if (PERMANENT.has(error.code)) return ExitCode.usage
  // The override is waiting for a second operator's approval.
  const isWaiting = (error as { readonly refusal?: string }).refusal === 'APPROVAL_NEEDED'
  return error.retryable || isWaiting ? ExitCode.unavailable : ExitCode.failed
}
