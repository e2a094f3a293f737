export { startGateway } from './start-gateway.ts'
export { gatewayOpenApi } from './transactions/openapi.ts'
