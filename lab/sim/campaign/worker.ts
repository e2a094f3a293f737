import { type Overrides, planWith } from '../faults/overrides.ts'
import { simulate } from '../run/simulation.ts'
import { type PlainReport, plainReport } from './plain-report.ts'

/** A request to a worker process. */
export interface WorkerRequest {
  readonly seed: number
  readonly overrides: Overrides
}

/** The worker's answer: the report, or the error that ended the simulator itself. */
export type WorkerAnswer =
  | { readonly kind: 'done'; readonly report: PlainReport; readonly realMs: number }
  | { readonly kind: 'broken'; readonly seed: number; readonly error: string }

// Ctrl-C reaches the whole process group. The campaign first prints its results and then ends the workers.
process.on('SIGINT', () => {})
process.on('disconnect', () => process.exit())
process.on('message', ({ seed, overrides }: WorkerRequest) => {
  const startMs = performance.now()
  simulate(planWith(seed, overrides)).then(
    (report) =>
      answer({ kind: 'done', report: plainReport(report, overrides.profile), realMs: performance.now() - startMs }),
    (error: unknown) =>
      answer({ kind: 'broken', seed, error: error instanceof Error ? (error.stack ?? '') : String(error) }),
  )
})

function answer(message: WorkerAnswer): void {
  process.send?.(message)
}
