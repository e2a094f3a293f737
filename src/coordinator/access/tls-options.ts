import { X509Certificate } from 'node:crypto'
import { accessSync, constants } from 'node:fs'
import { ConfigError, type Logger, toError } from '../../base/index.ts'
import { logReloads, TlsMaterial, type TlsOptions } from '../../protocol/wire/index.ts'
import type { ServerConfig } from '../config/index.ts'
import { callerCredentials, matchesName } from './credentials.ts'

/**
 * A coordinator's TLS options, as server and client. Changed files are reloaded.
 * @throws ConfigError, TlsFailedError
 */
export function tlsOptionsOf(
  { tls, access }: Pick<ServerConfig, 'tls' | 'access'>,
  logger: Logger,
): TlsOptions | undefined {
  if (tls === undefined) return undefined
  for (const [key, file] of Object.entries(tls)) if (file !== undefined) checkTlsFile(key, file)
  const { key, cert, ca } = tls
  const requestClientCertificate = hasTokens(access) ? 'optional' : true
  const options = logReloads({ key, cert, ...(ca !== undefined && { ca, requestClientCertificate }) }, logger)
  checkOwnCertificate(options, access)
  return options
}

/** With tokens, a caller may have no certificate; the handshake then checks its token. */
export function hasTokens(access: ServerConfig['access']): boolean {
  return access !== undefined && access.tokens.length > 0
}

/** @throws ConfigError if coordinators with these rules would refuse this one */
export function checkOwnCertificate(tls: TlsOptions, access: ServerConfig['access']): void {
  const own = new X509Certificate(String(TlsMaterial.of(tls).current.cert))
  const { names, serial } = callerCredentials(own, undefined).certificate!
  if (access?.coordinator !== undefined && !names.some((name) => matchesName(access.coordinator, name))) {
    throw new ConfigError(
      `access.coordinator does not contain a name of this coordinator's own certificate (${names.join(', ')}), so the other coordinators would refuse it; add one of these names`,
    )
  }
  if (access?.revoked?.includes(serial)) {
    throw new ConfigError(
      `access.revoked contains this coordinator's own certificate (${serial}), so the other coordinators would refuse it; install a new certificate first`,
    )
  }
}

/** @param key the configuration key of `file` @returns `file` @throws ConfigError if it can't be read */
export function checkTlsFile(key: string, file: string): string {
  try {
    accessSync(file, constants.R_OK)
    return file
  } catch (cause) {
    throw new ConfigError(
      `tls.${key}: ${file} can't be read (${toError(cause).message}); check the path and its permissions`,
      { cause },
    )
  }
}
