import { createHash } from 'node:crypto'
import { ConfigError } from '../../base/index.ts'
import type { ServerConfig } from '../config/index.ts'
import {
  type AccessConfig,
  type CallerRole,
  checkAccessConfig,
  checkGateway,
  isReserved,
  ROLES,
} from '../config/index.ts'

export interface AccessChange {
  readonly access: AccessConfig | undefined
  /** Roles that lost their last token. No caller has them now, but after a restart every caller would. */
  readonly emptied: readonly CallerRole[]
}

/**
 * Computes the rules that a running coordinator adopts when its configuration file changes to `wanted`.
 *
 * A role that the file does not mention is granted to every caller, so a deleted line or a truncated file could grant
 * more than it revokes. Therefore a reload never opens a reserved role.
 *
 * @throws ConfigError if the rules need a restart, or would open a role
 */
export function changeAccess(
  running: Pick<ServerConfig, 'access' | 'tls' | 'http'>,
  wanted: AccessConfig | undefined,
): AccessChange {
  if (wanted === undefined) {
    if (running.access === undefined) return { access: undefined, emptied: [] }
    refuse('access', 'is missing, which gives every role to everyone. If that is intended, restart the coordinator')
  }
  const opened = ROLES.filter((role) => isReserved(running.access, role) && !isReserved(wanted, role))
  for (const role of opened)
    if ((running.access?.[role]?.length ?? 0) > 0)
      refuse(`access.${role}`, 'is missing, which gives the role to everyone. Write [] for no one, or "*" for everyone')
  const access = { ...wanted, ...Object.fromEntries(opened.map((role) => [role, []])) }
  const needsRestart = (key: string, message: string): never => refuse(key, `${message}. That needs a restart`)
  checkAccessConfig({ ...running, access }, needsRestart)
  checkGateway({ ...running, access }, needsRestart)
  return { access, emptied: opened }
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
