import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import * as z from 'zod'
import { BRANCH_NUMBERS, makeGid, makeTxid } from '../../base/index.ts'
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

test('the pattern of a gid allows the number of every branch, and nothing else in its place', () => {
  const prefix = makeGid('shop' as never, makeTxid(0, new Uint8Array(10)), 0 as never).slice(0, -1)
  const isAllowed = (branch: unknown): boolean => listedBranch.shape.gid.safeParse(`${prefix}${branch}`).success
  expect([0, 63, 64, BRANCH_NUMBERS - 1].filter((branch) => !isAllowed(branch))).toEqual([])
  expect(['', '01', -1, 1.5, 'x', 10 ** 10].filter(isAllowed)).toEqual([])
})
