import type { ServerConfigInput } from '../../src/coordinator/config/index.ts'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { Fleet } from '../support/fleet.support.ts'
import { until } from '../support/waiting.support.ts'

export interface GatewayFleet {
  readonly fleet: Fleet
  /** One for each coordinator, in the order of their ids. */
  readonly urls: readonly string[]
}

/** Coordinators with a gateway each; none is started yet. */
export async function gatewayFleet(size: number, config: Partial<ServerConfigInput> = {}): Promise<GatewayFleet> {
  const fleet = await Fleet.prepare({ size, config })
  const ports = await freePorts(size)
  for (const [index, id] of fleet.ids.entries())
    fleet.rewrite(id, { http: { listen: `127.0.0.1:${ports[index]}`, ...config.http } })
  const scheme = config.tls === undefined ? 'http' : 'https'
  return { fleet, urls: ports.map((port) => `${scheme}://127.0.0.1:${port}`) }
}

/** A coordinator may serve a moment before its gateway does. */
export async function listening(url: string): Promise<void> {
  const answers = (): Promise<boolean> =>
    fetch(`${url}/v1/openapi.json`).then(
      ({ ok }) => ok,
      () => false,
    )
  await until(`${url} answers`, answers)
}

export interface HttpAnswer {
  readonly status: number
  readonly body: Readonly<Record<string, unknown>>
}

export async function post(url: string, body: object, headers: Record<string, string> = {}): Promise<HttpAnswer> {
  const answer = await fetch(url, {
    method: 'POST',
    headers: { 'content-type': 'application/json', ...headers },
    body: JSON.stringify(body),
  })
  return { status: answer.status, body: (await answer.json()) as HttpAnswer['body'] }
}

export async function get(url: string): Promise<HttpAnswer> {
  const answer = await fetch(url)
  return { status: answer.status, body: (await answer.json()) as HttpAnswer['body'] }
}
