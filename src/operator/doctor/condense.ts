import { listSome } from '../../base/index.ts'
import type { Finding } from './finding.ts'

/** The findings about one database. Their subjects end with its name. */
export interface DatabaseFindings {
  readonly database: {
    readonly name: string
    readonly url: string
    readonly tenant?: string
    readonly server: { readonly address: string; readonly isLarge: boolean }
  }
  readonly findings: readonly Finding[]
}

/** Their messages have figures that change from one database to the next. */
const OF_SERVER = /^(slots|clock|preparedTransactions)/

/** Orders the findings by server. Those that several databases of a large server share become one. */
export function condense(all: readonly DatabaseFindings[]): readonly Finding[] {
  return [...Map.groupBy(all, ({ database }) => database.server)].flatMap(([{ address, isLarge }, own]) => {
    if (!isLarge) return own.flatMap(({ findings }) => findings)
    const found = own.flatMap(({ database, findings }) => findings.map((finding) => ({ database, finding })))
    const merged = [...Map.groupBy(found, keyOf).values()].map((same): Finding => {
      const { database, finding } = same[0]!
      if (same.length === 1) return finding
      const names = listSome(same.map(({ database: { name, tenant = name } }) => tenant))
      const subject = `${finding.subject.slice(0, -database.name.length)}${names} on ${address}`
      return { ...finding, subject, databases: same.map((each) => each.database.name) }
    })
    return [...Map.groupBy(merged, ({ subject }) => subject).values()].flat()
  })
}

/** Errors quote the database's name, as Concordat and as the server knows it. */
function keyOf({ database, finding }: Pick<DatabaseFindings, 'database'> & { readonly finding: Finding }): string {
  const { subject, level, what, message } = finding
  const { name, url, tenant = /\/([^/?]*)(?:\?.*)?$/.exec(url)?.[1] } = database
  const quotes = [`"${name}"`, `"${tenant}"`, `'${tenant}'`, `\`${tenant}\``]
  const text = OF_SERVER.test(what) ? '' : quotes.reduce((rest, quote) => rest.replaceAll(quote, ''), message)
  return JSON.stringify([subject.slice(0, -name.length), level, what, text])
}
