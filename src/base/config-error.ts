import { ConcordatError } from './errors.ts'

/** The configuration is invalid. The message names file, line and key of each mistake. */
export class ConfigError extends ConcordatError {
  readonly code = 'CONFIG_INVALID'
}
