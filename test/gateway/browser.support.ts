import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { type Browser, chromium, type Page } from 'playwright-core'
import { expect, onTestFinished } from 'vitest'
import { programOf } from '../../scripts/lib/needs.ts'
import { atEndOfFile } from '../support/end-of-file.support.ts'

/**
 * Without these, Chromium renders its address bar's hidden pop-ups for each page, which costs more than most tests. The flag
 * replaces Playwright's own list, so the second line repeats what matters of that.
 */
const DISABLED_FEATURES = [
  'WebUIOmniboxPopup,WebUIOmniboxAimPopup,PreloadTopChromeWebUI,InitialWebUI,SpareRendererForSitePerProcess,RenderDocument',
  'AimEnabled,HttpsUpgrades,MediaRouter,NetworkTimeServiceQuerying,OptimizationHints,PaintHolding,PreconnectToSearch',
]
const FLAGS = [
  ...['background-networking', 'component-update', 'sync', 'quic', 'gpu', 'software-rasterizer'].map(
    (name) => `--disable-${name}`,
  ),
  `--disable-features=${DISABLED_FEATURES.join(',')}`,
  '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1',
]

export const SCREENS = { phone: { width: 375, height: 720 }, desktop: { width: 1280, height: 720 } } as const

let browser: Browser | undefined

/** A page with its own cookies, on a phone's screen, until the test ends. The tests of a file share the browser. */
export async function openPage(options: Parameters<Browser['newPage']>[0] = {}): Promise<Page> {
  if (browser === undefined) {
    browser = await chromium.launch({ executablePath: programOf('chromium'), args: FLAGS, timeout: 300_000 })
    atEndOfFile(async () => {
      await browser?.close()
      browser = undefined
    })
  }
  const page = await browser.newPage({ viewport: SCREENS.phone, reducedMotion: 'reduce', ...options })
  onTestFinished(() => page.close())
  // A busy machine is no mistake of the page.
  page.setDefaultTimeout(300_000)
  return page
}

/** The visible text. Unlike a locator, this does not load Playwright's large script into each new page. */
export function textOf(page: Page): Promise<string> {
  return page.evaluate('document.body.innerText.replace(/\\s+/g, " ")')
}

/** Waits until the page shows these words, and takes its `picture`. */
export async function see(page: Page, name: string, words: string | RegExp): Promise<void> {
  await expect.poll(() => textOf(page), { message: name, interval: 200 }).toMatch(words)
  await picture(page, name)
}

/** Opens a page, and waits as `see` does. */
export async function visit(page: Page, name: string, url: string, words: string | RegExp): Promise<void> {
  await page.goto(url)
  await see(page, name, words)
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

/**
 * Expects the page to fit both screens. If CONCORDAT_PICTURES names a folder, keeps screenshots there:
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
