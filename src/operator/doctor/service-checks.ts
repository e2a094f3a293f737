import { systemClock, toError } from '../../base/index.ts'
import type { ServerConfig } from '../../coordinator/config/index.ts'
import { openHttpServices } from '../../coordinator/participants/index.ts'
import type { Deployment } from '../direct-databases/index.ts'
import { type Finding, Findings } from './finding.ts'

const IF_NO_ANSWER =
  'Check that it runs, that the URL leads to its endpoints (usually /concordat), that it has this name and this secret or token, and that the clocks agree.'

/**
 * Checks, from this machine, the services with configured URLs. checkParticipants() covers those that connect
 * themselves.
 */
export async function checkServices(config: ServerConfig): Promise<readonly Finding[]> {
  const settings = config.participants.filter(({ url }) => url.length > 0).flatMap(checkSettings)
  try {
    return [...settings, ...(await askServices(config)).flatMap(checkAnswer)]
  } catch (error) {
    const findings = new Findings('services')
    findings.error('serviceCa', toError(error).message, 'Correct the path or the file’s permissions.')
    return [...settings, ...findings.found]
  }
}

/** Checks the services of an application with a deciding database, by the request with which its recovery begins. */
export async function checkCalledServices({ services, deciders }: Deployment): Promise<readonly Finding[]> {
  const checks = services.map(async (service) => {
    const findings = new Findings(`service ${service.name}`)
    await service.list(deciders.clusters).then(
      () => findings.ok('serviceAnswers', 'It answers under this name, and accepts the credentials.'),
      (thrown) => findings.error('serviceNoAnswer', toError(thrown).message, IF_NO_ANSWER),
    )
    return findings.found
  })
  return (await Promise.all(checks)).flat()
}

function checkSettings({ name, secret, token, plainHttp }: ServerConfig['participants'][number]): readonly Finding[] {
  const findings = new Findings(`service ${name}`)
  if (secret === undefined && token === undefined)
    findings.warning(
      'serviceOpen',
      'The coordinators call it without a signature or token, so every client that reaches its port can commit or abort its branches.',
      'Configure a secret or token, unless only the coordinators can reach the port.',
    )
  if (plainHttp)
    findings.warning(
      'servicePlain',
      'Its votes and decisions travel unencrypted (http://) to another machine, so every machine in between can change them.',
      'Use https:// and remove plainHttp, unless you trust that network.',
    )
  return findings.found
}

function checkAnswer({ label, url, due, error }: ServiceAnswer): readonly Finding[] {
  const findings = new Findings(`service ${label}`)
  if (error !== undefined)
    findings.error(
      'serviceNoAnswer',
      `${url}: ${error}. Transactions that need its vote abort at their deadline.`,
      'Check that it runs, that the URL is right, that it has the same cluster, name and secret or token, and that the clocks agree. See docs/guides/services.md.',
    )
  else if (due === 0) findings.ok('serviceAnswers', `It answers at ${url}, and no branch waits to be settled.`)
  else
    findings.ok(
      'serviceAnswers',
      `It answers at ${url}; ${due === 1 ? 'a branch waits' : `${due} branches wait`} to be settled.`,
    )
  return findings.found
}

/** A service's answer to the request for its branches. */
export interface ServiceAnswer {
  /** The service's name, with the URL if it has several. */
  readonly label: string
  readonly url: string
  /** The number of branches that may be settled now; undefined without an answer. */
  readonly due: number | undefined
  /** Why there is no valid answer. */
  readonly error: string | undefined
}

/**
 * Calls every configured URL once, from this machine, as a coordinator does.
 *
 * @throws ConfigError when a certificate authority's file can't be read
 */
export function askServices(config: ServerConfig): Promise<readonly ServiceAnswer[]> {
  const opened = openHttpServices(config, { clock: systemClock })
  return Promise.all(
    opened.map(async ({ service, label }) => {
      const { url } = service
      try {
        return { label, url, due: (await service.inDoubt()).length, error: undefined }
      } catch (thrown) {
        return { label, url, due: undefined, error: toError(thrown).message }
      } finally {
        service.close()
      }
    }),
  )
}
