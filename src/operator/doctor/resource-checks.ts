import { toError } from '../../base/index.ts'
import type { ServerConfig } from '../../coordinator/config/index.ts'
import { resourceFromUrl } from '../../databases/from-url.ts'
import type { Resource } from '../../databases/sql/index.ts'
import { resourceOfJoined } from '../../protocol/index.ts'
import type { CoordinatorAnswer } from './ask-coordinators.ts'
import { type Finding, Findings } from './finding.ts'

/** Checks every database of the configuration, from this machine. */
export async function checkResources({ resources }: ServerConfig): Promise<readonly Finding[]> {
  return (await Promise.all(resources.map(checkResource))).flat()
}

/** A fleet needs no databases as long as applications enlist only services and key-value stores. */
export function checkNoResources(
  { resources, participants }: ServerConfig,
  answers: readonly CoordinatorAnswer[],
): readonly Finding[] {
  if (resources.length > 0) return []
  const findings = new Findings('databases')
  const connected = answers.flatMap(({ status }) => status?.participants ?? [])
  // A joined participant prepares in a database, so it does not replace one.
  const known = new Set(
    [...participants, ...connected].map(({ name }) => name).filter((name) => !resourceOfJoined(name)),
  )
  if (known.size === 0)
    findings.error(
      'noResources',
      'No databases are configured and no participants are known, so branches that an application leaves in doubt are not settled and keep their locks.',
      'List every database that applications use in resources, on every coordinator.',
    )
  else
    findings.ok(
      'onlyParticipants',
      `No databases are configured. That is fine while applications use only participants (${[...known].sort().join(', ')}).`,
    )
  return findings.found
}

async function checkResource({
  name,
  kind,
  url,
  witness,
}: ServerConfig['resources'][number]): Promise<readonly Finding[]> {
  const findings = new Findings(`database ${name}`)
  let resource: Resource<unknown> | undefined
  try {
    resource = await resourceFromUrl(url, witness === undefined ? { name } : { name, witness })
    if (resource.kind !== kind) {
      const advice = 'Correct kind or url: no coordinator starts with this mistake.'
      findings.error('wrongKind', `Its kind is ${kind}, but its URL is for ${resource.kind}.`, advice)
    } else {
      for (const { level, what, message, advice } of (await resource.inspection?.examine()) ?? [])
        findings.add(level, what, message, advice)
    }
  } catch (error) {
    findings.error('driver', toError(error).message, 'Install the driver that the message names on this machine.')
  } finally {
    await resource?.inDoubt.close()
  }
  return findings.found
}
