import type { Settlement } from '../../../../protocol/index.ts'

/** `1 session`, `5 sessions`. */
export function pluralize(n: number, word: string, plural = word.endsWith('ch') ? `${word}es` : `${word}s`): string {
  return n === 1 ? `1 ${word}` : `${n.toLocaleString('en')} ${plural}`
}

/** A duration in one unit: `7 min`. */
export function formatDuration(ms: number): string {
  if (ms < 1_000) return '<1 s'
  if (ms < 120_000) return `${Math.floor(ms / 1_000)} s`
  if (ms < 7_200_000) return `${Math.floor(ms / 60_000)} min`
  if (ms < 172_800_000) return `${Math.floor(ms / 3_600_000)} h`
  return `${Math.floor(ms / 86_400_000)} days`
}

/** A latency with at most three significant digits: `4.2 ms`, `1.5 s`. */
export function formatMs(ms: number): string {
  if (ms >= 120_000) return formatDuration(ms)
  if (ms >= 999.5) return `${Number((ms / 1_000).toPrecision(ms < 100_000 ? 2 : 3))} s`
  return `${ms < 10 ? Number(ms.toFixed(ms < 1 ? 2 : 1)) : Math.round(ms)} ms`
}

export function formatCount(n: number): string {
  return n.toLocaleString('en')
}

/** `2026-03-01 14:05:09 UTC`. The server and the browser render the same page, so neither's time zone is used. */
export function formatTime(atMs: number): string {
  return `${new Date(atMs).toISOString().slice(0, 19).replace('T', ' ')} UTC`
}

/** `14:05:09`, in UTC. */
export function formatClock(atMs: number): string {
  return new Date(atMs).toISOString().slice(11, 19)
}

/** `a, b and c`. */
export function formatList(words: readonly (string | number)[]): string {
  const last = words.at(-1) ?? ''
  return words.length < 2 ? `${last}` : `${words.slice(0, -1).join(', ')} and ${last}`
}

export function formatBytes(n: number): string {
  if (n < 1e6) return `${Math.round(n / 1e3)} kB`
  return n < 1e9 ? `${Math.round(n / 1e6)} MB` : `${(n / 1e9).toFixed(1)} GB`
}

const FOUND = { committed: 'committed', aborted: 'rolled back', none: 'ended, but nothing shows how' } as const

/** The result of an override. */
export function describeResult({ branch, found, standing }: Settlement): string {
  if (found === undefined) return `Branch ${branch} was ordered to end; the result is not known yet.`
  const how = standing === 'against' ? ', against the decision' : standing === 'asDecided' ? ', as decided' : ''
  return `Branch ${branch} is ${FOUND[found]}${how}.`
}

/** An error message of the application's. It may quote a payload, as in "Duplicate entry 'ann@example.com'". */
export function errorOf<Message extends string | undefined>(message: Message, isAllowed: boolean): Message | string {
  return message === undefined || isAllowed ? message : 'Only operators can see this message.'
}
