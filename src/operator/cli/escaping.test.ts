import { expect, onTestFinished, test, vi } from 'vitest'
import { AdminRefusedError } from '../../coordinator/admin-api/index.ts'
import { printError, printJson, printTable } from './output.ts'
import { printPendingApprovals } from './settle/approve.ts'

/** Erases the line, sets a colour (also with the 8-bit CSI), writes the clipboard, reverses text, and forges a line. */
const HOSTILE = 'a\r\u001b[2K\u001b[8m\u009b8m\u001b]52;c;eA==\u0007\u202e\u007f\nFORGED'

function printedBy(print: () => void): string {
  const lines: string[] = []
  for (const method of ['log', 'error'] as const) {
    const spy = vi.spyOn(console, method).mockImplementation((...parts) => void lines.push(parts.join(' ')))
    onTestFinished(() => spy.mockRestore())
  }
  print()
  return lines.join('\n')
}

test.each<[string, () => void]>([
  [
    'a line',
    () => printPendingApprovals([{ code: 'A', by: HOSTILE, words: 'x', reason: HOSTILE, txid: undefined, leftMs: 1 }]),
  ],
  ['a table', () => printTable(['NAME'], [[HOSTILE]])],
  ['JSON', () => printJson({ reason: HOSTILE })],
  [
    'a refusal',
    () => printError(new AdminRefusedError({ code: 'X', message: HOSTILE, retryable: false, leader: undefined })),
  ],
  ['an unexpected error', () => printError(new Error(HOSTILE))],
])('a string in %s neither controls the terminal nor begins a line', (_, print) => {
  const printed = printedBy(print)
  expect(printed).toContain('FORGED')
  expect(printed).not.toMatch(/^FORGED/m)
  expect(printed.replaceAll('\n', '')).not.toMatch(/[\p{Cc}\p{Bidi_Control}]/u)
})

test('escaping keeps the value of JSON, the alignment of a table, and the letters of every script', () => {
  expect(JSON.parse(printedBy(() => printJson(HOSTILE)))).toBe(HOSTILE)
  const rows = [
    ['\n', 'x'],
    ['é', 'שלום 👩‍💻'],
  ]
  expect(printedBy(() => printTable(['A', 'B'], rows))).toBe('A   B\n\\n  x\né   שלום 👩‍💻')
})
