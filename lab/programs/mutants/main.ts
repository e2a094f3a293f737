import { parseArgs } from 'node:util'
import { meetNeeds } from '../../../scripts/lib/needs.ts'
import { cellOf, describeResult, MutantHunter } from './hunt.ts'
import { MUTANTS } from './mutants.ts'

const USAGE = `Removes protections from the sources, one at a time, and reports which check of the generated programs fails.

  npm run programs:mutants                  all of them
  npm run programs:mutants -- NAME NAME …   these
  npm run programs:mutants -- --list        their names and checks

Exit code: 0 all were caught, 1 one survived or its round also fails without it, 2 no verdict, 130 interrupted.`

const NAME_WIDTH = Math.max(...MUTANTS.map(({ name }) => name.length))

async function main(): Promise<number> {
  const options = { list: { type: 'boolean' }, help: { type: 'boolean' } } as const
  const { values, positionals } = parseArgs({ options, allowPositionals: true })
  if (values.help || values.list) {
    console.log(
      values.help ? USAGE : MUTANTS.map(({ name, check }) => `${name.padEnd(NAME_WIDTH)}  ${check}`).join('\n'),
    )
    return 0
  }
  const unknown = positionals.find((name) => !MUTANTS.some((mutant) => mutant.name === name))
  if (unknown !== undefined) throw new Error(`there is no mutant ${unknown}; --list prints their names`)
  const chosen = MUTANTS.filter(({ name }) => positionals.length === 0 || positionals.includes(name))
  const servers = new Set(chosen.map((mutant) => cellOf(mutant).server))
  if (meetNeeds([...servers].filter((server) => server !== 'postgres')).length > 0)
    throw new Error('a server is missing')

  await using hunter = new MutantHunter()
  const interrupted = new Promise<undefined>((done) => {
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => done(undefined))
  })
  let caught = 0
  for (const mutant of chosen) {
    const result = await Promise.race([hunter.hunt(mutant), interrupted])
    if (result === undefined) return 130
    if (result.kind === 'caught') caught += 1
    console.log(`${mutant.name.padEnd(NAME_WIDTH)}  ${describeResult(result)}`)
  }
  console.log(`\n${caught} of ${chosen.length} mutants were caught in ${Math.round(process.uptime())} s`)
  return caught === chosen.length ? 0 : 1
}

process.exitCode = await main().catch((error: Error) => {
  console.error(`mutants: ${error.message}`)
  return 2
})
