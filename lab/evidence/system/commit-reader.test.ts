import { expect, test } from 'vitest'
import { CommitReader } from './commit-reader.ts'

function message(type: string, ...strings: string[]): Buffer {
  const bytes = Buffer.from(`${type}....${strings.join('\0')}\0`)
  bytes.writeUInt32BE(bytes.length - 1, 1)
  return bytes
}

test('a COMMIT is recognized by the name of its prepared statement, and only after the workload’s statements', () => {
  const reader = new CommitReader(true)
  const [work, commit] = [message('Q', 'UPDATE accounts SET balance = 0'), message('B', '', 'c')]
  const requests = [
    [message('P', 'c', 'COMMIT'), commit],
    [work],
    [commit, message('S')],
    [message('Q', 'DELETE FROM concordat_decision; COMMIT')],
    [work],
    [message('Q', "PREPARE TRANSACTION 'a'")],
    [message('Q', "COMMIT PREPARED 'a'")],
  ]
  const steps = requests.map((messages) => reader.read(Buffer.concat(messages)) ?? '')
  expect(steps).toEqual(['', '', 'COMMIT', '', '', 'PREPARE', 'COMMIT'])
})

test('a rollback to a savepoint does not end the transaction', () => {
  const reader = new CommitReader(false)
  const requests = ['UPDATE accounts SET balance = 0', 'ROLLBACK TO SAVEPOINT a', "XA PREPARE 'a'"]
  expect(requests.map((sql) => reader.read(Buffer.from(sql)))).toEqual([undefined, undefined, 'PREPARE'])
})
