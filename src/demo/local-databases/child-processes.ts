import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'

/** Sends SIGKILL to the children of process `pid`, which must be stopped so that it starts and reaps none meanwhile. */
export function killChildren(pid: number): void {
  for (const [child] of listChildren(pid).matchAll(/\d+/g)) {
    try {
      process.kill(Number(child), 'SIGKILL')
    } catch {
      // It has exited.
    }
  }
}

function listChildren(pid: number): string {
  try {
    return readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8')
  } catch {
    // macOS has no /proc.
    return spawnSync('pgrep', ['-P', String(pid)], { encoding: 'utf8' }).stdout ?? ''
  }
}
