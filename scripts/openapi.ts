// `node --import tsx scripts/openapi.ts` writes the OpenAPI documents anew, from the schemas in src/protocol/http and src/operator/gateway.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gatewayOpenApi } from '../src/operator/gateway/index.ts'
import { serviceOpenApi } from '../src/protocol/http/index.ts'
import { root, run } from './lib/prepare.ts'

const documents = { 'http-services.openapi.json': serviceOpenApi(), 'http.openapi.json': gatewayOpenApi() }
for (const [name, document] of Object.entries(documents)) {
  const file = join(root, 'docs/reference', name)
  writeFileSync(file, `${JSON.stringify(document, null, 2)}\n`)
  run(process.execPath, [join(root, 'node_modules/@biomejs/biome/bin/biome'), 'format', '--write', file])
}
