import { expect, test } from 'vitest'
import {
  cachedPosition,
  isInHistory,
  parsePosition,
  readPosition,
  type ServerHistory,
  type WalPosition,
} from './wal-position.ts'

const HISTORY = '1\t0/5000\tno recovery target specified\n2\t0/9000\tno recovery target specified\n'

const noted = (timeline: number, position: bigint, more: Partial<WalPosition> = {}): WalPosition => {
  return { system: '7', timeline: `0000000${timeline}`, position, run: 'before', ...more }
}

const server = (timeline: number, more: Partial<ServerHistory> = {}): ServerHistory => ({
  ...noted(timeline, 0xf000n, { run: 'now' }),
  recoveredTo: undefined,
  wasStandby: false,
  checkpoint: { timeline: `0000000${timeline}`, previousTimeline: `0000000${timeline}`, position: 0x6000n },
  ...more,
})

const promoted = (timeline: number) => server(timeline, { wasStandby: true, recoveredTo: 0x5000n })
const restored = server(2, {
  checkpoint: { timeline: '00000002', previousTimeline: '00000001', position: 0x5000n },
})

test.each<[boolean, string, WalPosition, ServerHistory, string?]>([
  [true, 'the same run', noted(1, 0x8000n, { run: 'now' }), server(1)],
  [false, 'another cluster', noted(1, 0x10n, { system: '8' }), server(1)],
  [true, 'what came before a crash', noted(1, 0x5000n), server(1, { recoveredTo: 0x5000n })],
  [true, 'what came before a clean restart', noted(1, 0x6000n), server(1)],
  [
    false,
    'what came behind a data directory that was put back',
    noted(1, 0x5001n),
    server(1, { recoveredTo: 0x5000n }),
  ],
  [false, 'the same after a clean shutdown', noted(1, 0x6001n), server(1)],
  [true, 'an ancestor’s part, by the history file', noted(1, 0x5000n), server(3), HISTORY],
  [false, 'what an ancestor did behind the fork', noted(1, 0x5001n), server(3), HISTORY],
  [false, 'a timeline that is no ancestor', noted(4, 0x10n), server(5), HISTORY],
  [true, 'what a promoted standby had received', noted(1, 0x5000n), promoted(2)],
  [false, 'what a promoted standby lacked', noted(1, 0x5001n), promoted(2)],
  [false, 'another standby’s timeline of the same number', noted(2, 0x10n), promoted(2)],
  [false, 'a timeline two before that of a promoted standby', noted(1, 0x10n), promoted(3)],
  [true, 'what a restored backup has', noted(1, 0x5000n), restored],
  [false, 'what a restored backup lacks', noted(1, 0x5001n), restored],
  [false, 'another timeline of which nothing is told', noted(1, 0x10n), server(2)],
])('%s: the log holds %s', (holds, _what, place, now, timelines) => {
  expect(isInHistory(place, now, timelines)).toBe(holds)
})

test('a place is read as the server writes it', () => {
  expect(parsePosition('7721320641596793574 0000000A 1/1765CC0 1797760065391')).toEqual({
    system: '7721320641596793574',
    timeline: '0000000A',
    position: 0x101765cc0n,
    run: '1797760065391',
  })
  expect(parsePosition('7721320641596793574 0000000A 1/1765CC0')).toBeUndefined()
})

test('a position is cached only if the backend of the session reports it, and no other behind a proxy', async () => {
  const place = '7 00000001 0/5000 99'
  const answeredBy = (id: number) => ({ id: '41', backend: {}, run: async () => ({ rows: [{ id, place }] }) }) as never
  const [direct, proxied] = [answeredBy(41), answeredBy(42)]
  expect([await readPosition(direct), await readPosition(proxied)]).toEqual([place, 'unknown'])
  expect(cachedPosition(direct, '0/6000')).toBe('7 00000001 0/6000 99')
  expect(cachedPosition(proxied, '0/6000')).toBeUndefined()
})
