import { expect, test } from 'vitest'
import { makeTxid, type Txid } from '../../base/index.ts'
import type { Resource } from '../../databases/sql/index.ts'
import type { Reply } from '../../protocol/index.ts'
import { refusal } from '../../protocol/refusals.ts'
import { uncommittedBy } from './uncommitted.ts'

const [ours, other] = [1, 2].map((ms) => makeTxid(ms, new Uint8Array(10))) as [Txid, Txid]
const database = (name: string, txid: Txid): Resource<unknown> =>
  ({ name, inDoubt: { list: async () => [{ txid }] } }) as never
const databases = [database('flights', other), database('hotels', ours)]

test.each<[string, Reply, readonly string[]]>([
  [
    'the participants that the coordinators name',
    { kind: 'outcome', outcome: { kind: 'committed' }, uncommitted: ['cars'] },
    ['cars'],
  ],
  ['none of a forgotten transaction', { kind: 'outcome', outcome: { kind: 'forgotten' } }, []],
  ['the prepared branches, if another log has decided', { kind: 'outcome', outcome: { kind: 'unknown' } }, ['hotels']],
  [
    'the prepared branches, if an older release answers',
    { kind: 'outcome', outcome: { kind: 'committed' } },
    ['hotels'],
  ],
])('uncommitted are %s', async (_, reply, expected) => {
  expect(await uncommittedBy(reply, ours, databases, [])).toEqual(expected)
})

test('a forgotten transaction may belong to another log, so the listed databases are searched', async () => {
  expect(await uncommittedBy({ kind: 'outcome', outcome: { kind: 'forgotten' } }, ours, [], databases)).toEqual([
    'hotels',
  ])
})

test('without a leader nothing is assumed', async () => {
  await expect(uncommittedBy(refusal('NOT_LEADER'), ours, [], [])).rejects.toMatchObject({ retryable: true })
})
