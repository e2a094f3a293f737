import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import type { History } from '../../lab/history/index.ts'
import { Prng } from '../../src/base/index.ts'
import { Applications } from './applications.ts'
import { FINAL_THREADS, readAll } from './final-reads.ts'
import { nowNs } from './journal.ts'
import { Kills } from './kills.ts'
import { APPENDS_PER_GENERATION } from './plan.ts'
import { type Fault, recordHistory } from './record.ts'
import { HistoryProcesses } from './stage.ts'

const SLOTS = 2
const WORKERS = 6
/** Longer than any transaction takes. */
const STOP_MS = 15_000
const TURN_MS = 50
/** On a busy machine a run goes on until enough has happened, but not for ever. */
const LONGEST_MS = 600_000

export interface RunOptions {
  /** Where data, logs and journals go. */
  readonly directory: string
  readonly seconds: number
  /** It goes on beyond its time until so many appends were acknowledged and each kind of victim was killed. */
  readonly appendsMin?: number
  readonly seed: number
  /** The mean time between two kills. Undefined: no process is killed. */
  readonly killEveryMs: number | undefined
  /** Node's flags for the participants: a test breaks them by it. */
  readonly participantFlags?: readonly string[]
  /** Told now and then how far it is. */
  readonly onProgress?: (line: string) => void
  /** Ends the run early. */
  readonly signal?: AbortSignal
}

export interface Run {
  readonly history: History
  readonly kills: Kills['counts']
  /** Sets of keys that were in use, one after the other. */
  readonly generations: number
}

/**
 * Runs the list-append workload: applications in processes of their own over a fleet of three coordinators and two
 * participants, all of which are killed meanwhile; in the end everything runs again, and all lists are read.
 */
export async function runWorkload(options: RunOptions): Promise<Run> {
  const { directory, seconds, seed, killEveryMs, participantFlags = [], appendsMin = 0 } = options
  const { onProgress = () => {}, signal } = options
  const journals = join(directory, 'journals')
  mkdirSync(journals, { recursive: true })
  const stage = await HistoryProcesses.start(directory, participantFlags)
  const epoch = process.hrtime.bigint()
  const { addresses: coordinators, stores } = stage
  const faults: Fault[] = []
  let [appends, generation] = [0, 0]
  const applications = new Applications({
    directory: journals,
    slots: SLOTS,
    epoch,
    common: { coordinators, stores, workers: WORKERS, seed },
    onAppends: (count) => {
      appends += count
      const due = Math.floor(appends / APPENDS_PER_GENERATION)
      if (due <= generation) return
      generation++
      applications.use(generation)
    },
  })
  const kills = new Kills({
    stage,
    applications,
    slots: SLOTS,
    prng: new Prng(seed),
    onFault: (f, value) => {
      faults.push({ timeNs: nowNs(epoch), f, value })
      onProgress(`${f} ${value}; ${appends} appends so far`)
    },
  })
  try {
    await applications.startAll()
    if (killEveryMs !== undefined) kills.start(killEveryMs)
    const isEnough = (): boolean =>
      appends >= appendsMin && (killEveryMs === undefined || Object.values(kills.counts).every((count) => count > 0))
    for (let ranMs = 0; ranMs < LONGEST_MS; ranMs += TURN_MS) {
      if (signal?.aborted === true || kills.killer.isStopped || (ranMs >= seconds * 1_000 && isEnough())) break
      await pause(TURN_MS)
    }
    await kills.killer.stop()
    await stage.whole()
    await applications.stop(STOP_MS)
    if (applications.failure !== undefined) throw new Error(applications.failure)
    onProgress('everything runs again; all lists are read')
    await stage.settled()
    const finals = await readAll(stage, generation + 1, epoch)
    const { lives } = applications
    const history = recordHistory({
      lives,
      workers: WORKERS,
      slots: SLOTS,
      faults,
      finals,
      finalThreads: FINAL_THREADS,
    })
    return { history, kills: kills.counts, generations: generation + 1 }
  } finally {
    await applications.stop(0)
    await stage.stop()
  }
}
