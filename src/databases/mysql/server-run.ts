import type { Run } from './driver.ts'
import { isRefusal } from './errors.ts'

/** Both times are of the moment in which the statement begins, so their difference is exact, and the same in every session. */
const startedIn = (schema: string): string =>
  `SELECT UNIX_TIMESTAMP() - variable_value AS started, @@hostname AS host, @@port AS port FROM ${schema}.global_status WHERE variable_name = 'UPTIME'`

/** Tells one run of a server from all others, unless two of them began within one second. MariaDB and MySQL keep the time of its start in different places. */
export async function serverRun(run: Run): Promise<string> {
  const rows = await run(startedIn('information_schema')).catch((refusal) => {
    if (!isRefusal(refusal)) throw refusal
    return run(startedIn('performance_schema'))
  })
  const { started, host, port } = rows[0] ?? {}
  return `${String(host)}:${String(port)} since ${String(started)}`
}
