// Prisma prepares each raw statement and converts its result, but MySQL cannot prepare all of Concordat's statements. So these carry a
// mark, `mariadbPool()` sends them as they are, and the driver's answer returns through Prisma as one JSON string.
import { ask, type MysqlConnection } from './mysql-send.ts'

/** It is no SQL, so a client without `mariadbPool()` runs nothing. */
const MARK = 'CONCORDAT '

type Answer = Awaited<ReturnType<MysqlConnection['query']>>

/** @param queryRaw `$queryRawUnsafe` of the handle of a Prisma transaction */
export function connectionThroughPrisma(queryRaw: (sql: string) => Promise<object[]>): MysqlConnection {
  return {
    async query(options) {
      const [row] = await queryRaw(MARK + (options as { readonly sql: string }).sql)
      const { answer, error } = JSON.parse(Object.values(row!)[0]) as { answer: Answer; error?: { message: string } }
      if (error !== undefined) throw Object.assign(new Error(error.message), error)
      return answer
    },
  }
}

/** The other end. @returns undefined for a statement of the application */
export function answerThroughPrisma(connection: MysqlConnection, sql: string): Promise<string> | undefined {
  if (!sql.startsWith(MARK)) return undefined
  return ask(connection, sql.slice(MARK.length)).then(
    ([result, fields]) => JSON.stringify({ answer: [result, fields?.map(({ encoding }) => ({ encoding })) ?? []] }),
    (error) => {
      const { message, code, errno, sqlState, sqlMessage } = error
      if (sqlState === undefined) throw error
      return JSON.stringify({ error: { message, code, errno, sqlState, sqlMessage } })
    },
  )
}
