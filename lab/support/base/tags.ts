import { describe, test } from 'vitest'

/** The need that comes with the name of a database or of its driver. PostgreSQL is always there. */
const NEED_OF: Readonly<Record<string, string>> = { MariaDB: 'mariadb', mysql2: 'mariadb', MySQL: 'mysql' }

/** The tags of a test that uses these databases or drivers. */
export function needsOf(...names: readonly string[]): string[] {
  return names.flatMap((name) => NEED_OF[name] ?? [])
}

/** The tags of one case of a table: its needs, and `slow` unless `npm test` runs it. */
export function tagsOf(name: string, isQuick: boolean): string[] {
  return [...needsOf(name), ...(isQuick ? [] : ['slow'])]
}

/** The tags of a slow case whose logic depends at most on the SQL dialect. CI runs it with `pg` and MariaDB, and the long run with all. */
export function perDialect(name: string): string[] {
  return [...tagsOf(name, false), ...(name === 'postgres.js' || name === 'MySQL' ? ['long'] : [])]
}

/** Whether a need is met. Only set-up that tests with different needs share may ask: a test names its needs as tags. */
export function has(need: string): boolean {
  return !process.env.CONCORDAT_UNMET_NEEDS?.split(',').includes(need)
}

type Tags<Case> = (each: Case, index: number) => string[]

/** Like `describe.for`, but each case has its own tags. */
export function describeEach<Case>(cases: readonly Case[], tags: Tags<Case>) {
  return (title: string, suite: (each: Case) => void): void => {
    for (const [index, each] of cases.entries()) {
      describe.for([each])(title, { tags: tags(each, index) }, () => suite(each))
    }
  }
}

/** Like `test.for`, but each case has its own tags. */
export function testEach<Case>(cases: readonly Case[], tags: Tags<Case>) {
  return (title: string, body: (each: Case) => Promise<void> | void): void => {
    for (const [index, each] of cases.entries()) test.for([each])(title, { tags: tags(each, index) }, () => body(each))
  }
}
