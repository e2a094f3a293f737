import { type Ask, findTables, type SessionFacts } from './catalog.ts'
import type { SqlKind } from './dialect.ts'
import { type Frequent, frequent } from './statement.ts'

/**
 * Adds the schema to the names of tables in our statements, so that `SET search_path` or `USE` in the caller's
 * transaction can't redirect them. The schema is the one in which a session of the pool finds them before the
 * application has changed it.
 */
export class TableLocation {
  readonly #names: RegExp | undefined
  readonly #schemaOf: (table: string) => string
  readonly #qualified = new WeakMap<Frequent, Frequent>()

  private constructor(names: RegExp | undefined, schemaOf: (table: string) => string) {
    this.#names = names
    this.#schemaOf = schemaOf
  }

  /** For tables whose names include their schema. */
  static readonly explicit = new TableLocation(undefined, () => '')

  /**
   * @param meta the quoted name of the table that ends in `_meta`. The names of the others begin in the same way
   * @returns undefined if the tables are in none of the schemas
   */
  static async find(kind: SqlKind, meta: string, facts: SessionFacts, ask: Ask): Promise<TableLocation | undefined> {
    if (meta.includes('.')) return TableLocation.explicit
    const [mark, name] = [meta.charAt(0), meta.slice(1, -1)]
    const prefix = name.replace(/_meta$/, '')
    const schemas = kind === 'postgres' ? await findTables(ask, prefix, facts.schemas) : undefined
    const usual = schemas === undefined ? facts.schemas[0] : schemas.get(name)
    if (usual === undefined) return undefined
    const quoted = (schema: string): string => `${mark}${schema.replaceAll(mark, mark + mark)}${mark}`
    const names = new RegExp(`(?<!\\.)${mark}(${prefix}(?:_\\w+)?)${mark}`, 'g')
    return new TableLocation(names, (table) => quoted(schemas?.get(table) ?? usual))
  }

  qualifyText(text: string): string {
    if (this.#names === undefined) return text
    return text.replace(this.#names, (found, table: string) => `${this.#schemaOf(table)}.${found}`)
  }

  qualify(text: string | Frequent): string | Frequent {
    if (typeof text === 'string') return this.qualifyText(text)
    return this.#qualified.getOrInsertComputed(text, () => frequent(this.qualifyText(text.text)))
  }
}
