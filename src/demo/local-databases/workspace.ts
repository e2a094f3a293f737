import { type ChildProcess, spawn } from 'node:child_process'
import { chmodSync, mkdirSync, mkdtempSync, realpathSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { isWorldTraversable, serverAccount } from './server-account.ts'

/**
 * The watchdog: a shell that outlives this process. Only this process holds the pipe to its stdin, so end of input
 * means that this process has exited, even by SIGKILL. The watchdog then kills the registered servers and removes the
 * folder.
 */
const WATCHDOG = `
servers=
while read -r word signal pid; do
  if [ "$word" = add ]; then servers="$servers $signal:$pid"
  else servers=$(for s in $servers; do [ "\${s#*:}" = "$pid" ] || printf ' %s' "$s"; done); fi
done
for s in $servers; do kill -s "\${s%%:*}" "\${s#*:}" 2>/dev/null; done
n=0
while [ $n -lt 30 ]; do
  alive=
  for s in $servers; do kill -0 "\${s#*:}" 2>/dev/null && alive=1; done
  [ -z "$alive" ] && break
  n=$((n + 1)); sleep 0.1
done
for s in $servers; do kill -s KILL "\${s#*:}" 2>/dev/null; done
n=0
while ! rm -rf "$1" 2>/dev/null && [ $n -lt 30 ]; do n=$((n + 1)); sleep 0.1; done
`

/** The folder of all servers of this process, and its watchdog. Made by the first server. */
class Workspace {
  readonly path: string
  readonly #watchdog: ChildProcess
  #count = 0

  constructor() {
    this.path = mkdtempSync(join(temporaryFolder(keptIn), 'cdt-'))
    chmodSync(this.path, 0o755)
    // Detached: Ctrl-C reaches the whole process group, and the watchdog must survive it.
    this.#watchdog = spawn('/bin/sh', ['-c', WATCHDOG, 'concordat-watchdog', this.path], {
      detached: true,
      stdio: ['pipe', 'ignore', 'ignore'],
    })
    this.#watchdog.stdin?.on('error', () => {})
    this.#watchdog.on('error', () => {})
    this.#watchdog.unref()
  }

  /** A new folder with a short name: a socket's path may have 107 characters at most. */
  folder(): string {
    this.#count += 1
    const path = join(this.path, String(this.#count))
    mkdirSync(path, { mode: 0o755 })
    return path
  }

  /** Registers process `pid`: the watchdog sends it `signal` when this process exits. */
  guard(pid: number, signal: 'QUIT' | 'KILL'): void {
    this.#watchdog.stdin?.write(`add ${signal} ${pid}\n`)
  }

  /** Unregisters a process that has exited, because its pid may be reused. */
  unguard(pid: number): void {
    this.#watchdog.stdin?.write(`del - ${pid}\n`)
  }

  /** Removes the folder and ends the watchdog. */
  remove(): void {
    rmSync(this.path, { recursive: true, force: true, maxRetries: 10, retryDelay: 50 })
    this.#watchdog.stdin?.end()
  }
}

let current: Workspace | undefined
let users = 0
let keptIn: string | undefined

/** The workspace of this process. */
export function workspace(): Workspace {
  current ??= new Workspace()
  return current
}

/** Registers a server as a user of the workspace; call `leaveWorkspace` when its folder is gone. */
export function enterWorkspace(): Workspace {
  users += 1
  return workspace()
}

export function leaveWorkspace(): void {
  users -= 1
}

/** Keeps the workspace and its templates in `directory` until this process exits. For processes that start servers repeatedly. */
export function keepWorkspace(directory: string): void {
  keptIn ??= directory
}

/** Removes the workspace, templates included, unless a server still uses it. The next server begins a new one. */
export function removeIdleWorkspace(): boolean {
  if (keptIn !== undefined || users > 0 || current === undefined) return false
  current.remove()
  current = undefined
  return true
}

function temporaryFolder(preferred = tmpdir()): string {
  const usual = realpathSync(preferred)
  // TMPDIR may be a private folder with mode 700, which `nobody` can't enter.
  return serverAccount().uid === undefined || isWorldTraversable(usual) ? usual : realpathSync('/tmp')
}
