import { statSync } from 'node:fs'
import { stat } from 'node:fs/promises'
import { isDeepStrictEqual } from 'node:util'
import { type Clock, type Logger, toError } from '../../base/index.ts'
import type { AccessConfig, ServerConfig } from '../config/index.ts'
import { accessDigest, checkAccessChange } from './access-change.ts'

const POLL_MS = 2_000

export interface AccessReloaderParts {
  readonly file: string
  /** The configuration that the process started with. */
  readonly config: ServerConfig
  /** Reads the file again, with the same flags. @throws ConfigError */
  readonly load: () => ServerConfig
  /** Applies new rules. @throws ConfigError, in which case the old rules remain */
  readonly apply: (access: AccessConfig | undefined) => void
  readonly clock: Clock
  readonly logger: Logger
}

/**
 * Reloads a coordinator's `access` rules when its configuration file changes.
 *
 * It polls, because file system events miss the symbolic links with which Kubernetes updates a ConfigMap. The file is
 * loaded only after two consecutive polls found the same version, because a partly written YAML file is often valid.
 */
export class AccessReloader {
  readonly #parts: AccessReloaderParts
  #access: AccessConfig | undefined
  #polledVersion: string | undefined
  /** Undefined at first, because the file may have changed while the process started. */
  #loadedVersion: string | undefined

  constructor(parts: AccessReloaderParts) {
    this.#parts = parts
    this.#access = parts.config.access
    parts.clock.every(POLL_MS, () => void this.poll())
  }

  /** Reloads the file if it has changed and is no longer being written. */
  async poll(): Promise<void> {
    const version = await versionOf(this.#parts.file)
    const isStable = version === this.#polledVersion
    this.#polledVersion = version
    if (!isStable || version === this.#loadedVersion) return
    const isFirst = this.#loadedVersion === undefined
    this.#loadedVersion = version
    this.reload(isFirst ? 'debug' : 'info')
  }

  /**
   * Reloads the file now, and logs the result. Never throws.
   * @param unchanged the log level if the rules are the same
   */
  reload(unchanged: 'debug' | 'info' = 'info'): void {
    const { file, config, load, apply, logger } = this.#parts
    try {
      // Reading a pipe again would block this thread.
      if (!statSync(file).isFile()) throw new Error('it is not a regular file')
      const loaded = load()
      const { access } = loaded
      checkAccessChange({ ...config, access: this.#access }, access)
      const digest = accessDigest(access)
      if (digest === accessDigest(this.#access)) logger[unchanged]({ digest }, `reloaded ${file}: access is unchanged`)
      else {
        apply(access)
        this.#access = access
        logger.info({ digest }, `reloaded ${file}: the new access rules are in force`)
      }
      const keys = keysToRestartFor(config, loaded)
      if (keys.length > 0) logger.warn({ keys }, `changes of ${keys.join(', ')} take effect only after a restart`)
    } catch (error) {
      logger.error({ file }, `can't reload ${file}, so the old access rules stay in force: ${toError(error).message}`)
    }
  }
}

/** Follows symbolic links, whose new target has another inode. */
function versionOf(file: string): Promise<string> {
  return stat(file, { bigint: true }).then(
    ({ dev, ino, size, ctimeNs }) => `${dev}:${ino}:${size}:${ctimeNs}`,
    () => 'missing',
  )
}

function keysToRestartFor(running: ServerConfig, loaded: ServerConfig): readonly string[] {
  const keys = Object.keys({ ...running, ...loaded }) as (keyof ServerConfig)[]
  return keys.filter((key) => key !== 'access' && !isDeepStrictEqual(running[key], loaded[key]))
}
