import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { root } from './prepare.mjs'

/** Runs Node with these arguments in this terminal, and ends with its exit code. */
export function handOver(args, cwd) {
  const child = spawn(process.execPath, args, { cwd, stdio: 'inherit' })
  // Ctrl-C reaches the whole terminal group: the program cleans up, and this process waits for it.
  process.on('SIGINT', () => {})
  // A signal sent to this process alone is passed on.
  for (const signal of ['SIGTERM', 'SIGHUP']) process.on(signal, () => child.kill(signal))
  child.on('exit', (code, signal) => {
    process.exitCode = code ?? (signal === 'SIGINT' ? 130 : 1)
  })
}

/** Runs a TypeScript program of the repository with this script's arguments. */
export function handOverTo(main) {
  // This loader only blanks the types out. One that keeps functions' names (tsx) sets a name each time that a closure is
  // made, which costs the simulator a sixth of its speed.
  const loader = new URL('./typescript.mjs', import.meta.url).href
  handOver(['--import', loader, join(root, main), ...process.argv.slice(2)], root)
}
