import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { gzipSync } from 'node:zlib'
import { packageFile } from '../../../base/package-files.ts'
import type { GatewayResponse } from '../http/response.ts'
import type { GatewayRequest, GatewayRoute } from '../http/route.ts'

const TYPES = {
  'console.js': 'text/javascript; charset=utf-8',
  'sign-in.js': 'text/javascript; charset=utf-8',
  'console.css': 'text/css; charset=utf-8',
  'icon.svg': 'image/svg+xml',
} as const

/** The console's files, from the build. Nothing is loaded from elsewhere. */
export function assetRoutes(): readonly GatewayRoute[] {
  return Object.entries(TYPES).map(([name, type]) => {
    const body = readFileSync(packageFile(`bin/gateway/${name}`))
    const packed = gzipSync(body)
    const etag = etagOf(body)
    // Browsers revalidate each time, and get a 304 until the release changes.
    const shared = { etag, 'cache-control': 'no-cache', vary: 'accept-encoding' }
    const handle = ({ headers }: GatewayRequest): GatewayResponse => {
      if (headers['if-none-match'] === etag) return { status: 304, type, body: '', headers: shared }
      if (!String(headers['accept-encoding']).includes('gzip')) return { status: 200, type, body, headers: shared }
      return { status: 200, type, body: packed, headers: { ...shared, 'content-encoding': 'gzip' } }
    }
    return { method: 'GET', path: `/assets/${name}`, action: undefined, handle }
  })
}

export function etagOf(body: string | Uint8Array): string {
  return `"${createHash('sha256').update(body).digest('base64url').slice(0, 16)}"`
}
