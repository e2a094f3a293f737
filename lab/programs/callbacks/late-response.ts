import type { Transaction } from '../../../src/exports/concordat.ts'

/** From a rollback hook to the pause before the retry. */
const PROMISES_UNTIL_PAUSE = 100

/** Starts a call and throws `error`. The call succeeds without a report only after the attempt has ended. */
export async function failBeforeResponse(tx: Transaction, error: Error): Promise<never> {
  await tx.headers()
  const respond = async (): Promise<void> => {
    for (let count = 0; count < PROMISES_UNTIL_PAUSE; count++) await undefined
    tx.joined({}, 200)
  }
  tx.afterRollback(() => void respond().catch(() => {}))
  throw error
}
