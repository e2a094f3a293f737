import type * as client from '../src/client/index.ts'
import type * as kvModule from '../src/databases/kv/client/index.ts'
import { built } from './lib/built.ts'
import { drive, type Rate, rateOf } from './lib/samples.ts'

export interface KeyValueOptions {
  readonly coordinators: readonly string[]
  /** The two participants. */
  readonly stores: readonly { readonly name: string; readonly address: string }[]
}

/** Each caller has keys of its own, so none waits for a lock. */
const KEYS_PER_CALLER = 100

const { Concordat } = await built<typeof client>('client')
const { kv } = await built<typeof kvModule>('databases/kv/client')

/** The load process of `key-value`: one application that moves money between two key-value stores. */
export function open({ coordinators, stores }: KeyValueOptions) {
  const [left, right] = stores.map((options) => kv(options))
  const concordat = new Concordat({ coordinators })
  return {
    async run(callers: number, seconds: number): Promise<Rate> {
      let made = 0
      const stretch = await drive(callers, seconds, (caller) => {
        const key = `balance/${caller}/${++made % KEYS_PER_CALLER}`
        return concordat.transaction(async (tx) => {
          const [from, to] = await Promise.all([tx.enlist(left!), tx.enlist(right!)])
          await Promise.all([from.add(key, -1), to.add(key, 1)])
        })
      })
      return rateOf(callers, stretch)
    },
    close: (): Promise<void> => concordat.close(),
  }
}
