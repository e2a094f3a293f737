/** The HTTP gateway: transactions for programs in any language, and the web console. */

export { startGateway } from './start-gateway.ts'
export { gatewayOpenApi } from './transactions/openapi.ts'
