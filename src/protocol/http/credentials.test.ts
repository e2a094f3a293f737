import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { checkCredentials, SIGNATURE_HEADER, signRequest } from './credentials.ts'

const page = readFileSync(new URL('../../../docs/guides/services.md', import.meta.url), 'utf8')

test('the signature that docs/guides/services.md shows is right, so that other languages can be tried against it', () => {
  const [, secret = '', signed = '', mac] =
    /under the secret `([^`]+)`\s+```text\n(.+)\n```\s+has the signature `([0-9a-f]+)`/.exec(page) ?? []
  const [, seconds, method = '', target = '', body = ''] = /^(\d+)\.([A-Z]+)\.(.+)\.(.*)$/.exec(signed) ?? []
  const request = { method, target, body }
  const header = signRequest(secret, Number(seconds), request)
  expect(header).toBe(`t=${seconds},v1=${mac}`)
  const given = (name: string) => (name === SIGNATURE_HEADER ? header : undefined)
  expect(checkCredentials({ secret }, Number(seconds), request, given)).toBeUndefined()
  expect(checkCredentials({ secret }, Number(seconds) + 301, request, given)).toMatch(/301 s off/)
})
