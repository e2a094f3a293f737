// `node scripts/screenshots.ts`: runs the demo for about a minute, and photographs its console into docs/images.
// It needs `chromium` on the PATH. With `pngquant` the files are a third of the size, and the font Inter looks best.
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as pause } from 'node:timers/promises'
import { hasProgram } from './lib/debian.ts'
import { ensureBuilt, ensureInstalled, root } from './lib/prepare.ts'

/** The charts show at least a minute. */
const HISTORY_MS = 60_000
const folder = process.argv[2] ?? join(root, 'docs/images')

ensureInstalled()
ensureBuilt()
mkdirSync(folder, { recursive: true })
const { chromium } = await import('playwright-core')
const executablePath =
  process.env.CONCORDAT_CHROMIUM ?? execFileSync('which', ['chromium'], { encoding: 'utf8' }).trim()
const browser = await chromium.launch({ executablePath, args: ['--disable-background-networking'] })
// Fewer kills than by default, so that each one stands out in the charts.
const kills = { leader: 19, application: 27, participant: 600, database: 600 }
const flags = Object.entries(kills).flatMap(([victim, seconds]) => [`--${victim}-kill-every`, String(seconds)])
const demo = spawn(process.execPath, [join(root, 'bin/cli/main.js'), 'demo', '--concurrency', '3', ...flags], {
  stdio: ['ignore', 'inherit', 'pipe'],
})
const ended = once(demo, 'exit')
try {
  await photograph(await linkOfDemo())
} finally {
  await browser.close()
  demo.kill('SIGINT')
  await ended
}

function linkOfDemo(): Promise<string> {
  return new Promise((resolve, reject) => {
    createInterface(demo.stderr).on('line', (line) => {
      console.error(line)
      const link = /^open the console: (\S+)/.exec(line)?.[1]
      if (link !== undefined) resolve(link)
    })
    ended.then(() => reject(new Error('the demo ended before it printed its link')))
  })
}

async function photograph(link: string): Promise<void> {
  const history = pause(HISTORY_MS)
  const page = await browser.newPage({
    viewport: { width: 1180, height: 600 },
    deviceScaleFactor: 1.5,
    reducedMotion: 'reduce',
  })
  page.setDefaultTimeout(120_000)
  const open = (name: string) => page.getByRole('link', { name, exact: true }).first().click()
  const save = async (name: string) => {
    const path = join(folder, `${name}.png`)
    await page.screenshot({ path, fullPage: true })
    if (hasProgram('pngquant')) execFileSync('pngquant', ['--force', '--nofs', '--strip', '--output', path, path])
  }
  await page.goto(link)
  await open('Show the saga')
  await open('trip-4711')
  await page.getByText('This saga is stuck.').waitFor()
  await save('console-saga')

  await pause(5_000)
  await open('Transactions')
  await page
    .getByRole('row', { name: /committed.*insurance/ })
    .getByRole('link')
    .first()
    .click()
  await page.getByRole('heading', { name: 'Sequence' }).waitFor()
  await save('console-transaction')

  // A leader has died, and another one has taken over. The page would move on during the screenshot.
  await open('Fleet')
  await page.locator('.picture:has(.node.down):has(.node.leader)').waitFor()
  await page.route('**/fleet', () => {})
  await save('demo')

  await history
  await open('Overview')
  await page.locator('main:not(:has(.findings li:nth-child(2)))').getByText('3 of 3').waitFor()
  await save('console')
}
