import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { javascriptOf } from '../support/javascript.support.ts'

const SCRIPT = join(import.meta.dirname, 'full-store.support.ts')

test('a store on a full disk fails in our words, keeps its old mark, and does not end the process', {
  tags: ['containers'],
}, () => {
  const directory = mkdtempSync(join(tmpdir(), 'concordat-kv-'))
  try {
    const mounted = 'mount -t tmpfs -o size=1m tmpfs "$0" && exec "$@"'
    const node = [process.execPath, javascriptOf(SCRIPT)]
    const { stdout, stderr, status } = spawnSync('unshare', ['-m', 'sh', '-c', mounted, directory, ...node], {
      env: { ...process.env, KV_DIRECTORY: join(directory, 'data') },
      encoding: 'utf8',
    })
    expect(status, stderr).toBe(0)
    expect(stdout).toBe('KV_STORE_FAILED first kept\n')
  } finally {
    rmSync(directory, { recursive: true })
  }
})
