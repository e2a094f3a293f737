import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { armFailpoints, type FailpointHit } from '../../../base/index.ts'

/** Environment variable with the path of the file that names the crash point; only tests set it. */
const FILE_VARIABLE = 'CONCORDAT_FAILPOINT_FILE'
/** A second variable that must be set too, so that a failpoint is never armed by accident. */
const CONSENT_VARIABLE = 'CONCORDAT_FAILPOINT_CONSENT'
const CONSENT = 'this-process-may-die'

/** A paused process continues after this time even if the test that paused it is gone. */
const PAUSE_MS_MAX = 10_000

/** What an armed process does at its crash point; the file `taken` records which point it reached. */
export type FailpointAction = (hit: FailpointHit, instruction: readonly string[], taken: string) => void

/**
 * Kills this process. At a `….sent` point it waits for the end of the event loop turn, because that is when frames are
 * written. With `wait` after the point's name it blocks the whole process instead, until the test deletes `taken`:
 * meanwhile the test can cut its connections or stop a database server.
 */
export const dieOrWait: FailpointAction = ({ name }, [, more], taken) => {
  const die = (): void => void process.kill(process.pid, 'SIGKILL')
  // A connection hands its frames to its stream in a microtask, and the stream may hold them until the end of the event
  // loop turn.
  if (more !== 'wait') return name.endsWith('.sent') ? queueMicrotask(() => setImmediate(die)) : die()
  const never = new Int32Array(new SharedArrayBuffer(4))
  for (let waitedMs = 0; existsSync(taken) && waitedMs < PAUSE_MS_MAX; waitedMs++) Atomics.wait(never, 0, 0, 1)
}

/**
 * Lets a test end this process at a crash point (`npm run crash-points -- --list`). The file that the environment names
 * holds the name of a point. The first process that reaches this point renames the file to `….taken`, writes the point,
 * the transaction and its process id into it, and dies by SIGKILL: nothing is flushed, no handler runs.
 *
 * Nothing is armed unless the second variable is set as well. Both cases are logged as warnings.
 *
 * @param warn writes a line of the process's log
 * @param act replaces the kill; receives the whitespace-separated fields of the file
 */
export function armFromEnvironment(
  env: NodeJS.ProcessEnv,
  warn: (message: string) => void,
  act: FailpointAction = dieOrWait,
): void {
  const file = env[FILE_VARIABLE]
  if (file === undefined || file === '') return
  if (env[CONSENT_VARIABLE] !== CONSENT) {
    warn(
      `${FILE_VARIABLE} is set, but only crash tests use it. It is ignored, because ${CONSENT_VARIABLE} is not ${CONSENT}. Remove it from this process’s environment`,
    )
    return
  }
  warn(
    `${FILE_VARIABLE} and ${CONSENT_VARIABLE} are set: this process kills itself at the crash point named in ${file}`,
  )
  armFailpoints((hit) => {
    const instruction = readInstruction(file)
    if (instruction[0] === hit.name && claim(file, hit)) act(hit, instruction, `${file}.taken`)
  })
}

/** The whitespace-separated fields of the file; empty while the file does not exist. */
function readInstruction(file: string): readonly string[] {
  try {
    return readFileSync(file, 'utf8').trim().split(/\s+/)
  } catch {
    return []
  }
}

/** Claims the file. False: another process claimed it first and dies instead. */
function claim(file: string, { name, txid, place }: FailpointHit): boolean {
  const taken = `${file}.taken`
  try {
    renameSync(file, taken)
  } catch {
    return false
  }
  writeFileSync(taken, `${JSON.stringify({ name, txid, place, pid: process.pid })}\n`)
  return true
}
