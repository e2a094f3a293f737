import { fileURLToPath } from 'node:url'

/** The path of a test certificate or key in this folder, such as `node` or `node-key`. */
export function pemFile(name: string): string {
  return fileURLToPath(new URL(`${name.replace(/\.pem$/, '')}.pem`, import.meta.url))
}
