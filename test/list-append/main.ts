// `npm run list-append`: see docs/internals/testing.md.
import { spawnSync } from 'node:child_process'
import { appendFileSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { checkHistory, ednLines, verdictText } from '../../lab/history/index.ts'
import { meetNeeds, programOf } from '../../scripts/lib/needs.ts'
import { LocalServers } from '../../src/demo/local-databases/index.ts'
import { type Database, type Product, startDatabase } from '../isolation/database.support.ts'
import { MODES } from './plan.ts'
import { runRound } from './round.ts'

const USAGE = `Usage: npm run list-append -- --out DIRECTORY [options]

Runs rounds of list-append transactions over two databases while applications and servers are killed, and checks each round for strict
serializability. The rounds take turns through all modes and second databases. Another run with the same directory continues the count.

  --transactions N   stop when the directory's rounds have this many commits (default 1000000)
  --minutes N        begin no round after this time
  --round N          commits in a round (default 25000)
  --kill-every N     commits between two kills (default 5000)
  --second A,B       the second databases (default PostgreSQL,MariaDB,MySQL)
  --adya PATH        also check with this program, from: cargo install adya --no-default-features
  --control          use plain serializable, which must show cycles

Exit codes: 0 the result is as expected, 1 it is not, 2 wrong usage.`

/** A line of the directory's file of results. */
interface Result {
  readonly committed: number
  readonly applicationKills: number
  readonly serverKills: number
  readonly isValid: boolean
  /** The exit code of adya: 0 valid, 1 anomalies, 2 unknown. */
  readonly adya: number | null | undefined
}

const text = (fallback?: string) => ({ type: 'string', ...(fallback !== undefined && { default: fallback }) }) as const
const { values } = parseArgs({
  options: {
    out: text(),
    transactions: text('1000000'),
    minutes: text('Infinity'),
    round: text('25000'),
    'kill-every': text('5000'),
    second: text('PostgreSQL,MariaDB,MySQL'),
    adya: text(),
    control: { type: 'boolean' },
    help: { type: 'boolean' },
  },
})
const [total, minutes, round, killEvery] = [
  values.transactions,
  values.minutes,
  values.round,
  values['kill-every'],
].map(Number) as [number, number, number, number]
const seconds = String(values.second).split(',') as Product[]
const isUsable =
  [total, minutes, round, killEvery].every((n) => n > 0) &&
  seconds.every((each) => /^(PostgreSQL|MariaDB|MySQL)$/.test(each))
if (values.out === undefined || values.help || !isUsable) {
  console.log(USAGE)
  process.exit(values.help ? 0 : 2)
}

const needs = seconds.filter((each) => each !== 'PostgreSQL').map((each) => each.toLowerCase())
if (meetNeeds(needs).length > 0) {
  console.error('A server is missing. Install it, or choose others with --second.')
  process.exit(2)
}
if (needs.includes('mysql')) process.env.CONCORDAT_MYSQLD = programOf('mysql')

const { out, adya, control } = values
const name = control ? 'control' : 'level'
const file = join(out, `${name}.jsonl`)
mkdirSync(out, { recursive: true })
const results: Result[] = (existsSync(file) ? readFileSync(file, 'utf8') : '')
  .split('\n')
  .slice(0, -1)
  .map((line) => JSON.parse(line))
const sum = (of: (result: Result) => unknown): number => results.reduce((all, each) => all + Number(of(each)), 0)

/** Each round has new servers, so that one that was interrupted leaves nothing behind. */
async function playRound(seed: number): Promise<void> {
  const second = seconds[seed % seconds.length]!
  const mode = MODES[Math.floor(seed / seconds.length) % MODES.length]!
  const servers = new LocalServers()
  const directory = mkdtempSync(join(tmpdir(), 'cdt-lists-'))
  let databases: readonly Database[] = []
  try {
    databases = await Promise.all(
      (['PostgreSQL', second] as const).map((each) => startDatabase(servers, each, { name: 'own' })),
    )
    const isolation = control ? 'serializable' : 'globally serializable'
    const transactions = Math.min(round, total - sum(({ committed }) => committed))
    const { history, applicationKills, serverKills } = await runRound({
      isolation,
      mode,
      databases,
      directory,
      seed,
      transactions,
      killEvery,
    })
    const verdict = checkHistory(history)
    const edn = join(out, `${name}-${seed}.edn`)
    writeFileSync(edn, [...ednLines(history)].join(''))
    const outside =
      adya === undefined
        ? undefined
        : spawnSync(adya, ['check', '-m', 'list-append', '-c', 'strict-serializable', edn], { stdio: 'ignore' })
    if (outside?.error !== undefined) throw outside.error
    const result: Result = {
      committed: verdict.size.ok,
      applicationKills,
      serverKills,
      isValid: verdict.valid && verdict.size.appendsUnobserved === 0,
      adya: outside?.status,
    }
    const line = JSON.stringify({ seed, mode, second, ...result, failed: verdict.size.fail, anomalies: verdict.counts })
    appendFileSync(file, `${line}\n`)
    results.push(result)
    console.error(verdict.valid || control ? line : `${line}\n${verdictText(verdict)}`)
  } finally {
    await Promise.all(databases.map((each) => each.close()))
    await servers.close()
    rmSync(directory, { recursive: true, force: true })
  }
}

while (sum(({ committed }) => committed) < total && performance.now() < minutes * 60_000)
  await playRound(results.length)

const [invalid, rejected] = [sum(({ isValid }) => !isValid), sum((each) => each.adya === 1)]
const [confirmed, checked] = [sum((each) => each.adya === 0), sum((each) => each.adya !== undefined)]
console.log(`${sum(({ committed }) => committed)} commits in ${results.length} rounds`)
console.log(
  `${sum((each) => each.applicationKills)} kills of applications, ${sum((each) => each.serverKills)} of servers`,
)
console.log(`${invalid} rounds have anomalies. adya checked ${checked}: ${confirmed} valid, ${rejected} with anomalies`)
const isExpected = control ? invalid > 0 && (checked === 0 || rejected > 0) : invalid === 0 && confirmed === checked
process.exit(isExpected ? 0 : 1)
