import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import pg from 'pg'
import { expect, test } from 'vitest'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { scratchFolder } from '../support/fixtures.support.ts'
import { concordat, plainEnvironment, root } from '../support/program.support.ts'
import { until } from '../support/waiting.support.ts'
import { packed } from './installing.support.ts'
import { Terminal } from './terminal.support.ts'

// Follows docs/start.md as a reader does. A `sh` block is typed into a terminal, and a `text` block after it is its output.
// Any other block is a file, named in its first line.

type Step =
  | { readonly kind: 'file'; readonly name: string; readonly content: string }
  | { readonly kind: 'commands'; readonly commands: string; readonly shown: string | undefined }

/** These commands change nothing. The page tells the reader to wait before them, so the test repeats them instead. */
const REPEATABLE = /^(concordat status|node show\.mjs)\n$/
/** The exit code of a process that SIGKILL ended. */
const KILLED = 137

function stepsOf(page: string): readonly Step[] {
  const blocks = [...page.matchAll(/^```(\w*)\n(.*?)^```/gms)].map(([, language, text = '']) => ({ language, text }))
  return blocks.flatMap(({ language, text }, index): Step[] => {
    const next = blocks[index + 1]
    if (language === 'sh')
      return [{ kind: 'commands', commands: text, shown: next?.language === 'text' ? next.text : undefined }]
    if (language === 'text' && blocks[index - 1]?.language === 'sh') return []
    const name = /^(?:\/\/|#) ([\w.]+)\n/.exec(text)?.[1]
    if (name === undefined) throw new Error(`this block is neither a command, nor its output, nor a file:\n${text}`)
    return [{ kind: 'file', name, content: text }]
  })
}

/** Removes what differs from run to run, and the shell's reports of killed processes. */
function normalize(output: string): string {
  return output
    .replace(/^bash: line \d+: +\d+ Killed.*\n/gm, '')
    .replace(/[\da-f]{8}-[\da-f-]{27}/g, 'TXID')
    .replace(/:\d+\/postgres/g, ':PORT/postgres')
    .replace(/\b(?:[\d.]+ (?:ms|s|min|MB)\b *)+/g, 'AMOUNT ')
    .replace(/(?:leader|follower)(?: +\d+){4}/g, 'ROLE')
    .replace(/ +/g, ' ')
    .trim()
}

/** `…` in the page stands for any output. */
function patternOf(shown: string): RegExp {
  const parts = normalize(shown).split('…')
  return new RegExp(`^${parts.map((part) => part.trim().replace(/[^\w\s]/g, '\\$&')).join('.*')}$`, 's')
}

async function run(terminal: Terminal, commands: string, shown: string | undefined): Promise<void> {
  const attempt = async (): Promise<void> => {
    terminal.type(commands)
    const { output, failures } = await terminal.result()
    expect(failures, commands + output).toEqual(commands.includes('crash.mjs') ? [KILLED] : [])
    if (shown !== undefined) expect(normalize(output), commands).toMatch(patternOf(shown))
  }
  if (!REPEATABLE.test(commands)) return attempt()
  await expect.poll(() => attempt().catch((error: unknown) => error), { interval: 400 }).toBeUndefined()
}

/** Returns the lines that the reader pastes into the second terminal. */
async function startDatabases(terminal: Terminal, commands: string, shown: string): Promise<string> {
  terminal.type(commands)
  await until('the databases run', () => terminal.hasEnded || /HOTELS_URL=.*\n/.test(terminal.output))
  expect(normalize(terminal.output)).toMatch(patternOf(shown))
  return terminal.output.match(/^export .*/gm)!.join('\n')
}

/** A reader's environment, except that npm prefers its cache and the demo installs its parts into `folder`. */
function environment(folder: string): NodeJS.ProcessEnv {
  return {
    ...Object.fromEntries(
      Object.entries(plainEnvironment()).filter(([name]) => !/^npm_|^(FLIGHTS|HOTELS)_/i.test(name)),
    ),
    npm_config_prefer_offline: 'true',
    npm_config_audit: 'false',
    npm_config_update_notifier: 'false',
    XDG_CACHE_HOME: folder,
  }
}

test('docs/start.md: its commands and programs run from the packed package, and print what the page shows', {
  tags: ['slow'],
}, async () => {
  const folder = scratchFolder()
  const env = environment(folder)
  const tarball = packed(folder)
  const ports = await freePorts(3)
  const page = readFileSync(join(root, 'docs/start.md'), 'utf8')
    .replaceAll('<git URL>', tarball)
    .replace(/:740([123])\b/g, (_, node: string) => `:${ports[Number(node) - 1]}`)

  const project = join(folder, 'trips')
  const first = new Terminal(folder, { ...env, NODE_EXTRA_CA_CERTS: process.env.CONCORDAT_NPM_CA_CERTS })
  let terminal = first
  let exports = ''
  const steps = stepsOf(page)
  expect(steps.length).toBeGreaterThan(20)
  for (const step of steps) {
    if (step.kind === 'file') writeFileSync(join(project, step.name), step.content)
    else if (step.commands.includes('--databases-only')) {
      exports = await startDatabases(first, step.commands, step.shown!)
      terminal = new Terminal(project, env)
      await run(terminal, exports, '')
    } else await run(terminal, step.commands, step.shown)
  }

  first.pressCtrlC()
  expect((await first.result()).output).toContain('Stopping the servers')
  for (const line of exports.split('\n')) {
    const connect = () => new pg.Client({ connectionString: line.split('=')[1]! }).connect().catch(({ code }) => code)
    await expect.poll(connect).toBe('ECONNREFUSED')
  }
})

test('the demo refuses a flag that --databases-only would ignore', async () => {
  const { code, stderr } = await concordat(['demo', '--databases-only', '--seconds', '5'])
  expect(stderr).toContain("--seconds can't be used with --databases-only")
  expect(code).toBe(2)
})
