import { fileURLToPath } from 'node:url'

/** The path of a test certificate or key in this folder, such as `node` or `node-key`. */
export function pemFile(name: string): string {
  return fileURLToPath(new URL(`${name.replace(/\.pem$/, '')}.pem`, import.meta.url))
}

/** The keys of a coordinator's configuration for mutual TLS. The certificate `client` has every role but `coordinator`. */
export const MUTUAL_TLS = {
  tls: { key: pemFile('node-key'), cert: pemFile('node'), ca: pemFile('authority') },
  access: { coordinator: 'node-1', application: 'app-1', participant: '*', operator: 'app-1' },
}
