// The services of an application with a deciding database, as an operator reaches them.
import { readFileSync } from 'node:fs'
import {
  type ClusterId,
  ConfigError,
  decodeText,
  type Gid,
  parseGid,
  resolveUserPath,
  toError,
} from '../../base/index.ts'
import { type RemoteService, type ServiceSettings, service } from '../../client/index.ts'
import { bareBranch, reportOf } from '../../coordinator/participants/index.ts'
import type { InDoubtReport, SettleResult } from '../../databases/sql/index.ts'
import { LISTED_MAX } from '../../protocol/http/index.ts'
import type { Decision } from '../../protocol/index.ts'

/** Takes the credentials from the environment, because every user of the machine can see a command's arguments. @throws ConfigError */
export function readService(name: string, given: string): ServiceSettings {
  const suffix = name.toUpperCase().replace(/\W/g, '_')
  try {
    const token = variable(`CONCORDAT_TOKEN_${suffix}`)
    const secret = token ?? variable(`CONCORDAT_SECRET_${suffix}`) ?? variable('CONCORDAT_SECRET')
    if (secret === undefined)
      throw new Error('set CONCORDAT_SECRET to its secret, or CONCORDAT_SECRET_FILE to a file with it')
    const credentials = token === undefined ? { secret } : { token }
    return { name, url: service(name, { url: given, ...credentials }).endpoint!.url, credentials, ca: undefined }
  } catch (cause) {
    throw new ConfigError(`the service "${name}" can't be used: ${toError(cause).message}`, { cause })
  }
}

/** Its value, or the content of the file that the variable with the suffix `_FILE` names. */
function variable(name: string): string | undefined {
  const { [name]: value, [`${name}_FILE`]: path } = process.env
  try {
    return value || (path ? decodeText(readFileSync(resolveUserPath(path))).trim() : undefined)
  } catch (thrown) {
    // The error repeats the path, which may be a misplaced secret.
    throw new Error(`the file in ${name}_FILE can't be read (${(thrown as NodeJS.ErrnoException).code})`)
  }
}

/** Its branches of these clusters. @throws the errors of a database */
export async function inspectService(remote: RemoteService, clusters: readonly ClusterId[]): Promise<InDoubtReport> {
  const listed = await remote.list(clusters)
  const branches = listed.flatMap(({ gid, ageMs }) => {
    const found = parseGid(gid)
    return found && clusters.includes(found.cluster)
      ? { ...bareBranch(found.cluster, found.txid, found.branch), ageMs }
      : []
  })
  return reportOf(branches, listed.length < LISTED_MAX ? [] : [`it lists only ${LISTED_MAX} branches at a time`])
}

export async function endInService(remote: RemoteService, gid: Gid, action: Decision): Promise<SettleResult> {
  const finished = await remote.decide(parseGid(gid)!, action)
  if (finished.kind !== 'unproven') return { kind: 'done' }
  throw new Error(finished.found === 'none' ? 'it has no record of it' : `it was already ${finished.found}`)
}
