/** The HTTP gateway: transactions for programs in any language, and the web console. */

export { startGateway } from './start-gateway.ts'
export { gatewayOpenApi } from './transactions/openapi.ts'

/** Loaded on demand: a coordinator imports this file too, and serves its console in another thread. */
export function loadConsole(): Promise<typeof import('./serve-console.ts')> {
  return import('./serve-console.ts')
}
