import { existsSync, readdirSync, readFileSync } from 'node:fs'
import type { Database } from '../../../test/isolation/database.support.ts'
import type { Network } from './network.ts'

/** The URLs under which the process named `from` reaches the databases. */
export function urlsFor(from: string, databases: readonly Database[], network: Network): Promise<string[]> {
  return Promise.all(
    databases.map(async ({ product, server }) => {
      const port = await network.listen(from, product, server.port)
      return server.url().replace(`:${server.port}`, `:${port}`)
    }),
  )
}

/** Every prepared branch of the server, whatever has prepared it. */
export async function preparedIn({ product, direct }: Database): Promise<string[]> {
  const rows = await direct(product === 'PostgreSQL' ? 'SELECT gid AS data FROM pg_prepared_xacts' : 'XA RECOVER')
  return rows.map(({ data }) => `${data} in ${product}`)
}

/** The version, and the settings on which durability depends. */
export async function describeServer({ product, direct }: Database): Promise<string> {
  const settings = product === 'PostgreSQL' ? ['fsync', 'synchronous_commit'] : ['innodb_flush_log_at_trx_commit']
  const read = async (name: string): Promise<unknown> =>
    (await direct(`SELECT ${product === 'PostgreSQL' ? `current_setting('${name}')` : `@@${name}`} AS v`))[0]?.v
  const version = await read(product === 'PostgreSQL' ? 'server_version' : 'version')
  return [version, ...(await Promise.all(settings.map(async (name) => `${name} = ${await read(name)}`)))].join(', ')
}

/** Sends SIGKILL to the server and, on Linux, to its children, which would otherwise finish their statements. */
export function crash({ server }: Database): Promise<void> {
  const { pid } = server
  if (pid === undefined) throw new Error(`the ${server.kind} server has ended by itself`)
  // A stopped parent reaps no child, so none of these ids can pass to another process.
  process.kill(pid, 'SIGSTOP')
  for (const child of childrenOf(pid)) process.kill(child, 'SIGKILL')
  return server.kill()
}

function childrenOf(parent: number): number[] {
  const pids = existsSync('/proc/self/stat') ? readdirSync('/proc').map(Number).filter(Number.isInteger) : []
  return pids.filter((pid) => {
    try {
      const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
      // The program's name, in parentheses, is followed by the state and the parent.
      return Number(stat.slice(stat.lastIndexOf(')')).split(' ')[2]) === parent
    } catch {
      return false
    }
  })
}
