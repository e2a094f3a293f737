import { printLine, printStderr } from '../base/terminal.ts'
import { LocalServers } from './local-databases/index.ts'
import { StopRequest } from './stop-request.ts'

const KEEP_ALIVE_MS = 60_000

/**
 * Runs two empty PostgreSQL servers until Ctrl-C, and then deletes them. Only their URLs go to stdout, as shell commands.
 * Unlike the demo it never starts MariaDB, so that the SQL in docs/start.md works on every machine.
 */
export async function runDatabasesOnly(): Promise<void> {
  const stop = new StopRequest(false, () => printStderr('Stopping the servers and deleting their data.'))
  const servers = new LocalServers()
  // Neither a private server nor a signal handler keeps a process alive.
  const keepAlive = setInterval(() => {}, KEEP_ALIVE_MS)
  try {
    const [flights, hotels] = await Promise.all([servers.startPostgres(), servers.startPostgres()])
    if (stop.requested) return
    printStderr('Two temporary PostgreSQL servers are running. Press Ctrl-C to stop them and delete their data.')
    printLine(`export FLIGHTS_URL=${flights.url()}`)
    printLine(`export HOTELS_URL=${hotels.url()}`)
    await stop.asked
  } catch (error) {
    // Ctrl-C also reaches `initdb`, which then fails.
    if (!stop.requested) throw error
  } finally {
    await servers.close()
    clearInterval(keepAlive)
    stop.dispose()
  }
}
