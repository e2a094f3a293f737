import { execFileSync } from 'node:child_process'
import { appendFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { LocalServer } from '../../../src/demo/local-databases/local-server.ts'

/**
 * Keeps what a private PostgreSQL server has at this moment, as a standby or a backup would. It restarts the server for that.
 *
 * @param data the server's setting `data_directory`
 * @returns makes the server go on with the copy: as a standby that takes over, or as a data directory that was put back
 */
export async function standbyOf(
  server: LocalServer,
  data: string,
): Promise<(how: 'takesOver' | 'putBack') => Promise<void>> {
  const copy = `${data}-copy`
  await server.kill()
  execFileSync('cp', ['-a', data, copy])
  await server.restart()
  return async (how) => {
    await server.kill()
    if (how === 'takesOver') {
      writeFileSync(join(copy, 'recovery.signal'), '')
      appendFileSync(join(copy, 'postgresql.auto.conf'), "restore_command = 'false'\n")
    }
    rmSync(data, { recursive: true })
    execFileSync('mv', [copy, data])
    await server.restart()
  }
}
