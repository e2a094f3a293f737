import { describe, expect, test } from 'vitest'
import { makeTxid, systemClock } from '../base/index.ts'
import type { Evidence } from '../databases/sql/index.ts'
import { checkOutcome } from './options.ts'
import { Outcomes } from './outcomes.ts'

describe('outcome() after a commit in one phase that got no answer', () => {
  function ask(evidence: () => Promise<Evidence>): Promise<unknown> {
    const outcomes = new Outcomes({ clock: systemClock, isRunning: () => false } as never)
    const txid = makeTxid(1, new Uint8Array(10))
    outcomes.remember(txid, { kind: 'onePhase', evidence })
    return outcomes.ask(txid, checkOutcome({ timeoutMs: 20 }))
  }

  test('gives up after timeoutMs if the database is silent', async () => {
    await expect(ask(() => new Promise(() => {}))).rejects.toMatchObject({ code: 'COORDINATOR_UNAVAILABLE' })
  })

  test('throws the same error as with any other source if the database is down', async () => {
    const cause = Object.assign(new Error('down'), { retryable: true })
    await expect(ask(() => Promise.reject(cause))).rejects.toMatchObject({ code: 'COORDINATOR_UNAVAILABLE', cause })
  })

  test('passes on an error that another attempt would not fix', async () => {
    const denied = new Error('access denied')
    await expect(ask(() => Promise.reject(denied))).rejects.toBe(denied)
  })
})
