import { parseArgs } from 'node:util'
import { faultOf, simulatedRows } from './rows.ts'
import { crashPointTables } from './tables.ts'

/** `npm run crash-points`: tries every crash point in every way, with one or several seeds. */
async function main(): Promise<number> {
  const { values } = parseArgs({
    options: {
      only: { type: 'string', default: '' },
      seed: { type: 'string', default: '1' },
      rounds: { type: 'string', default: '1' },
      json: { type: 'boolean', default: false },
      list: { type: 'boolean', default: false },
    },
  })
  if (values.list) {
    process.stdout.write(`${crashPointTables().trim()}\n`)
    return 0
  }
  const rows = simulatedRows().filter(({ point }) => point.includes(values.only))
  const [seed, rounds] = [Number(values.seed), Number(values.rounds)]
  const isTerminal = process.stderr.isTTY === true
  const rewind = isTerminal ? '\r\x1b[K' : ''
  const faults: string[] = []
  let done = 0
  for (let round = 0; round < rounds; round++) {
    for (const row of rows) {
      const fault = await faultOf(row, seed + round)
      if (fault !== undefined) {
        faults.push(fault)
        process.stderr.write(`${rewind}${fault}\n`)
      }
      done += 1
      if (isTerminal) process.stderr.write(`${rewind}${done} of ${rows.length * rounds}: ${row.point}, ${row.way}`)
    }
  }
  process.stderr.write(rewind)
  const report = { points: new Set(rows.map(({ point }) => point)).size, runs: done, failed: faults.length, faults }
  process.stdout.write(
    values.json
      ? `${JSON.stringify(report)}\n`
      : `${report.points} crash points, ${report.runs} runs, ${report.failed} failed\n`,
  )
  return faults.length === 0 && done > 0 ? 0 : 1
}

main().then(
  (code) => {
    process.exitCode = code
  },
  (error: unknown) => {
    process.stderr.write(`${error instanceof Error ? error.stack : String(error)}\n`)
    process.exitCode = 2
  },
)
