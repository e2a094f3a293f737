import { spawn } from 'node:child_process'
import { COMPILE_CACHE } from './prepare.ts'

/** Runs Node.js with these arguments in this terminal, and exits with its exit code. */
export function handOver(args: readonly string[], cwd?: string): void {
  const env = { NODE_COMPILE_CACHE: COMPILE_CACHE, ...process.env }
  const child = spawn(process.execPath, args, { cwd, env, stdio: 'inherit' })
  // Ctrl-C reaches the whole terminal group: the program cleans up, and this process waits for it.
  process.on('SIGINT', () => {})
  // A signal sent to this process alone is passed on.
  for (const signal of ['SIGTERM', 'SIGHUP'] as const) process.on(signal, () => child.kill(signal))
  child.on('exit', (code, signal) => {
    process.exitCode = code ?? (signal === 'SIGINT' ? 130 : 1)
  })
}
