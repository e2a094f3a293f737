import { homedir } from 'node:os'
import { join } from 'node:path'

/** Holds the programs that tests need. When root runs the tests, servers run as `nobody`, who must be able to read it. */
export const CACHE =
  process.getuid?.() === 0
    ? '/var/cache/concordat'
    : join(process.env.XDG_CACHE_HOME ?? join(homedir(), '.cache'), 'concordat')
