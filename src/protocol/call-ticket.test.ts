import { expect, test } from 'vitest'
import { type BranchId, executionIn, makeTxid, parseClusterId } from '../base/ids.ts'
import { formatCallReport, parseCallReport } from './call-report.ts'
import { formatCallTicket, readCallTicket } from './call-ticket.ts'
import { joinedName, resourceOfJoined } from './joined-name.ts'

const txid = makeTxid(1_750_000_000_000, new Uint8Array(10).fill(3))
const numbers = [0, 31, 32, 63] as BranchId[]
const SECRET = 'the current secret'
const call = {
  cluster: parseClusterId('trips'),
  txid,
  call: 7,
  numbers,
  timeoutMs: 29_000,
  expiresMs: 1_750_000_030_000,
}
const ticket = { ...call, written: [], recovery: undefined }
const recovery = { cluster: parseClusterId('at-012345678'), services: ['stock', 'mail'], unreached: ['bank'] }
const text = formatCallTicket(ticket, SECRET)

test('a call’s ticket reads back as it was written', () => {
  expect(text.slice(0, -43)).toBe(`j2;trips;${txid};7;8000000180000001;29000;1750000030000;;;;;`)
  const all = Array.from({ length: 64 }, (_, number) => number as BranchId)
  for (const change of [{}, { numbers: [] }, { numbers: all }, { recovery, written: ['stock', 'mail'] }]) {
    const written = formatCallTicket({ ...ticket, ...change }, SECRET)
    expect(readCallTicket(written, [SECRET])).toEqual({ ...ticket, ...change, isSigned: true })
  }
})

test('a ticket is signed if any of the secrets has signed all of it', () => {
  expect(readCallTicket(text, ['the next secret', SECRET])).toMatchObject({ isSigned: true })
  expect(readCallTicket(text, ['another secret'])).toMatchObject({ isSigned: false })
  const fields = formatCallTicket({ ...ticket, recovery, written: ['stock'] }, SECRET).split(';')
  for (let index = 1; index < fields.length; index++) {
    const changed = fields.with(index, fields[index]!.slice(0, -1) + (fields[index]!.endsWith('2') ? '4' : '2'))
    expect(readCallTicket(changed.join(';'), [SECRET]), `field ${index}`).toMatchObject({ isSigned: false })
  }
})

test('a ticket that is not whole is refused', () => {
  const bad = [
    '',
    text.slice(1),
    text.slice(0, -1),
    `${text}0 `,
    `j1;trips;${txid};7;8000000180000001;29000`,
    text.replace('-7303-', '-4303-'),
    text.replace(';7;', ';-7;'),
    text.replace('8000000180000001', '800000018000000g'),
    text.replace('trips', 'tr ips'),
    `${text}, ${text}`,
    'cdt_trips_01977420-dc00-7303-8303-030303030303_63;mail;29000',
    'x'.repeat(100_000),
  ]
  for (const one of bad) expect(readCallTicket(one, [SECRET]), one.slice(0, 80)).toBe('malformed')
})

const report = {
  txid,
  call: 7,
  state: 'joined',
  service: 'stock',
  hasStrays: false,
  branches: [
    { branch: 640 as BranchId, kind: 'rows', participant: 'stock.eu', evidence: '7' },
    { branch: 63 as BranchId, kind: 'kv', participant: 'ledger' },
  ],
} as const

test('a report reads back as it was written, at its longest too', () => {
  const written = formatCallReport(report)
  expect(written).toBe(`j2;${txid};7;joined;stock;640:rows:stock.eu:Nw,63:kv:ledger:;0;`)
  expect(parseCallReport(written)).toEqual(report)
  const branches = Array.from({ length: 64 }, (_, slot) => ({
    branch: executionIn(slot as BranchId, 0.999),
    kind: 'rowsAndLocks' as const,
    participant: 'x'.repeat(64),
    evidence: '9'.repeat(64),
  }))
  const failure = { state: 'permanentVote', hasStrays: true, why: '€;'.repeat(250) } as const
  const longest = { ...report, ...failure, call: 1_000_000, branches }
  expect(parseCallReport(formatCallReport(longest))).toEqual(longest)
})

test('a malformed report is refused as a whole', () => {
  const written = formatCallReport(report)
  const bad = [
    '',
    written.slice(1),
    written.replace('joined;', 'maybe;'),
    written.replace('63:', '64:'),
    written.replace('640:', '6:'),
    written.replace(':kv:', ':x:'),
    written.replace('ledger', 'led ger'),
    written.replace('ledger:', 'ledger:,'),
    written.replace('ledger:', `ledger:${',0:kv:x:'.repeat(10_000)}`),
  ]
  for (const one of bad) expect(parseCallReport(one), one.slice(0, 80)).toBeUndefined()
})

test('a joined name tells its database, and other names tell none', () => {
  expect(resourceOfJoined(joinedName('0123456789ab', 'stock.eu'))).toBe('stock.eu')
  for (const name of ['stock', 'joined.stock', 'joined.0123456789AB.stock', 'joined.0123456789ab.']) {
    expect(resourceOfJoined(name), name).toBeUndefined()
  }
})
