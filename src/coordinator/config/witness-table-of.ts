import type { ServerConfig } from './config.ts'

/** The table of `witness: true`. */
const DEFAULT_TABLE = 'concordat_witness'

/**
 * The witness table that a database's configuration asks for, quoted and with its database, because the sessions of programs
 * may have another default one. Undefined where none is asked for.
 */
export function witnessTableOf({
  url,
  witness,
}: Pick<ServerConfig['resources'][number], 'url' | 'witness'>): string | undefined {
  if (witness === undefined || witness === false) return undefined
  const name = witness === true ? DEFAULT_TABLE : witness
  const database = decodeURIComponent(new URL(url).pathname.slice(1))
  const parts = name.includes('.') || database === '' ? name.split('.') : [database, name]
  return parts.map((part) => `\`${part.replaceAll('`', '``')}\``).join('.')
}
