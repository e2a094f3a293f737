import { InvalidOptionsError } from '../../base/index.ts'

/** Refuses a wrong client at once. The outbox would take it for a broker that is down, and retry forever. */
export function requireMethod(client: unknown, method: string, name: string, expected: string): void {
  if (typeof (client as Record<string, unknown> | undefined)?.[method] === 'function') return
  // A URL may contain a password, so the error shows only the type.
  throw new InvalidOptionsError(name, expected, undefined, `of type ${typeof client}`)
}
