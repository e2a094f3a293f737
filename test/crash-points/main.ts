import { parseArgs } from 'node:util'
import { WAYS } from '../../lab/sim/crash-points/ways.ts'
import { runCampaign } from './campaign.ts'
import { nameOf, realRows } from './rows.ts'

/** `npm run crash-points -- --processes`: every point at which real processes die, in every way. */
async function main(): Promise<number> {
  const { values } = parseArgs({
    options: {
      processes: { type: 'boolean' },
      only: { type: 'string', default: '' },
      way: { type: 'string' },
      json: { type: 'boolean', default: false },
      keep: { type: 'boolean', default: false },
    },
  })
  if (values.way !== undefined && !Object.hasOwn(WAYS, values.way))
    throw new Error(`--way is one of ${Object.keys(WAYS).join(', ')}`)
  const rows = realRows().filter(
    ({ point, way }) => point.includes(values.only) && (values.way === undefined || way === values.way),
  )
  const stop = new AbortController()
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.once(signal, () => stop.abort())
  const begunMs = performance.now()
  const seconds = (ms: number): string => (ms / 1_000).toFixed(1)
  let done = 0
  process.stderr.write('starting databases, coordinators, participants and an application\n')
  const faults = await runCampaign({
    rows,
    keep: values.keep,
    signal: stop.signal,
    onRow: (row, found, tookMs) => {
      done += 1
      const verdict = found.length === 0 ? '' : `: FAILED\n  ${found.join('\n  ')}`
      process.stderr.write(`${done} of ${rows.length}, ${seconds(tookMs)} s: ${nameOf(row)}${verdict}\n`)
    },
  })
  const report = {
    points: new Set(rows.map(({ point }) => point)).size,
    runs: done,
    failed: faults.length,
    seconds: Math.round((performance.now() - begunMs) / 1_000),
    faults,
  }
  process.stdout.write(
    values.json
      ? `${JSON.stringify(report)}\n`
      : `${faults.map((fault) => `${fault}\n`).join('')}${report.points} crash points with real processes, ${done} runs, ${report.failed} failed, ${report.seconds} s\n`,
  )
  return faults.length === 0 && done === rows.length && done > 0 ? 0 : 1
}

main().then(
  (code) => process.exit(code),
  (error: unknown) => {
    // With its cause.
    console.error(error)
    process.exit(2)
  },
)
