import { createHash } from 'node:crypto'
import { ConfigError } from '../../base/index.ts'
import { type AccessConfig, checkAccessConfig, checkGateway, ROLES, type ServerConfig } from '../config/index.ts'

/**
 * Checks that a running coordinator can adopt the rules that its configuration file now has.
 *
 * @throws ConfigError if they need a restart, or are gone, as in a truncated file
 */
export function checkAccessChange(running: ServerConfig, access: AccessConfig | undefined): void {
  if (access === undefined && running.access !== undefined)
    refuse('access', 'is missing, which gives every role to everyone. If that is intended, restart the coordinator')
  const needsRestart = (key: string, message: string): never => refuse(key, `${message}. That needs a restart`)
  checkAccessConfig({ ...running, access }, needsRestart)
  checkGateway({ ...running, access }, needsRestart)
}

function refuse(key: string, message: string): never {
  throw new ConfigError(`${key}: ${message}`)
}

/** A hash of the rules that does not depend on their order in the file. */
export function accessDigest(access: AccessConfig | undefined): string {
  if (access === undefined) return 'none'
  const { tokens, revoked = [], approvals = 'none' } = access
  const tokenLines = tokens.map(({ name, role, sha256 }) => `${role} ${sha256.toLowerCase()} ${name}`)
  const lists = [...ROLES.map((role) => access[role]), tokenLines, revoked]
  const rules = JSON.stringify([approvals, lists.map((list) => list && [...new Set(list)].sort())])
  return createHash('sha256').update(rules).digest('hex').slice(0, 12)
}
