import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { type Browser, chromium, type Page } from 'playwright-core'
import { expect } from 'vitest'
import { isLongRun } from '../../lab/support/base/extent.ts'
import { atEndOfFile } from '../support/end-of-file.support.ts'

/** Debian's, or another one that the environment names. Undefined: the tests with a browser are skipped. */
export const chromiumPath: string | undefined =
  process.env.CONCORDAT_CHROMIUM ??
  (spawnSync('which', ['chromium']).status === 0
    ? execFileSync('which', ['chromium'], { encoding: 'utf8' }).trim()
    : undefined)
if (chromiumPath === undefined)
  console.warn('the tests with a browser are skipped; to run them: apt-get install chromium')

let browser: Browser | undefined

/** A page in a real browser, which reaches this machine only. */
export async function openPage(options: Parameters<Browser['newPage']>[0] = {}): Promise<Page> {
  if (browser === undefined) {
    const args = ['--disable-background-networking', '--disable-component-update', '--disable-sync', '--disable-quic']
    browser = await chromium.launch({ executablePath: chromiumPath!, args })
    atEndOfFile(async () => {
      await browser?.close()
      browser = undefined
    })
  }
  const page = await browser.newPage(options)
  // A busy machine is no mistake of the page.
  page.setDefaultTimeout(300_000)
  return page
}

/** A name that would run a script if a page took it for markup. */
export const MARKUP = '<img src=x onerror=window.hacked=1>'

/** Collects what must never happen in a page: errors, among them violations of its policy, and requests to other origins. */
export function watchFaults(page: Page, origin: string): readonly string[] {
  const faults: string[] = []
  page.on('request', (request) => request.url().startsWith(origin) || faults.push(`it loaded ${request.url()}`))
  page.on('pageerror', (error) => faults.push(error.message))
  // A refusal by the server is an answer, although the browser logs it.
  page.on(
    'console',
    (message) => message.type() === 'error' && !/status of [45]/.test(message.text()) && faults.push(message.text()),
  )
  return faults
}

export const SCREENS = { phone: { width: 375, height: 720 }, desktop: { width: 1280, height: 720 } } as const

/**
 * Expects the page to fit its screen; in the long run, both screens. If CONCORDAT_PICTURES names a folder, keeps screenshots there:
 * phone and desktop, light and dark.
 */
export async function picture(page: Page, name: string): Promise<void> {
  const folder = process.env.CONCORDAT_PICTURES
  const check = async (): Promise<void> => {
    const faults = await page.evaluate(
      '({ isTooWide: document.documentElement.scrollWidth > innerWidth, ranMarkup: "hacked" in window })',
    )
    expect(faults, name).toEqual({ isTooWide: false, ranMarkup: false })
  }
  if (folder === undefined && !isLongRun) return check()
  for (const [screen, size] of Object.entries(SCREENS)) {
    await page.setViewportSize(size)
    await check()
    if (folder === undefined) continue
    mkdirSync(folder, { recursive: true })
    for (const colorScheme of ['dark', 'light'] as const) {
      await page.emulateMedia({ colorScheme })
      const path = join(folder, `${name}-${screen}-${colorScheme}.png`)
      await page.screenshot({ path, fullPage: true, animations: 'disabled' })
    }
  }
}
