import { book, connect, edition } from '../../databases.js'
import '../../libraries.js'

// Each hot reload replaces this instance. The manual recommends the second kind, which survives a reload.
const reloaded = connect()

export async function POST() {
  globalThis.kept ??= connect()
  await book(reloaded, `reloaded ${edition}`)
  await book(globalThis.kept, `kept ${edition}`)
  return Response.json({ edition })
}

export function GET() {
  return Response.json({ edition })
}
