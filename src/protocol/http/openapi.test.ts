import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import * as z from 'zod'
import { BRANCHES_MAX, makeGid, makeTxid } from '../../base/index.ts'
import { openApiSchemas, serviceOpenApi } from './openapi.ts'
import { listedBranch } from './service-protocol.ts'

const file = new URL('../../../docs/reference/http-services.openapi.json', import.meta.url)

test('the committed OpenAPI document is the one that the schemas give (else: node --import tsx scripts/openapi.ts)', () => {
  expect(JSON.parse(readFileSync(file, 'utf8'))).toEqual(serviceOpenApi())
})

test('every reference in the document leads somewhere', () => {
  const text = JSON.stringify(serviceOpenApi())
  const { components } = serviceOpenApi() as { readonly components: { readonly schemas: Record<string, unknown> } }
  const names = [...text.matchAll(/"\$ref":"([^"]+)"/g)].map(([, reference = '']) => reference)
  expect(names.length).toBeGreaterThan(10)
  for (const name of names) expect(Object.keys(components.schemas)).toContain(name.replace('#/components/schemas/', ''))
})

test('a rule that the document cannot show is refused', () => {
  const name = z.string().refine((text) => text !== 'root')
  expect(() => openApiSchemas({ User: z.object({ name }) })).toThrow('no refinement')
})

test('the pattern of a gid allows the number of every branch, and no other', () => {
  const txid = makeTxid(0, new Uint8Array(10))
  for (let branch = 0; branch < 120; branch++) {
    const { success } = listedBranch.shape.gid.safeParse(makeGid('shop' as never, txid, branch as never))
    expect(success, `branch ${branch}`).toBe(branch < BRANCHES_MAX)
  }
})
