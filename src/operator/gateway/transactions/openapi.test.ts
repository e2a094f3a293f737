import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { gatewayOpenApi } from './openapi.ts'

const file = new URL('../../../../docs/reference/http.openapi.json', import.meta.url)

test('the committed OpenAPI document is the one that the schemas give (else: node --import tsx scripts/openapi.ts)', () => {
  expect(JSON.parse(readFileSync(file, 'utf8'))).toEqual(gatewayOpenApi())
})

test('every reference in the document leads somewhere', () => {
  const document = gatewayOpenApi() as { readonly components: { readonly schemas: Record<string, unknown> } }
  const names = [...JSON.stringify(document).matchAll(/"\$ref":"#\/components\/schemas\/([^"]+)"/g)].map(
    ([, name]) => name,
  )
  expect(new Set(names)).toEqual(new Set(Object.keys(document.components.schemas)))
})
