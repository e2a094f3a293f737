import type * as log from '../src/consensus/replicated-log/index.ts'
import { built } from './lib/built.ts'
import { drive, type Rate, rateOf } from './lib/samples.ts'

interface Put {
  readonly key: number
  readonly value: string
}

const { ReplicatedLog } = await built<typeof log>('consensus/replicated-log')

/** One node of the `raft` benchmark, with the callers that propose there. */
export async function open(options: { node: number; members: Readonly<Record<number, string>>; data: string }) {
  let values: Record<number, string> = {}
  const node: log.ReplicatedLog<Put, number> = await ReplicatedLog.open({
    ...options,
    machine: {
      apply: ({ key, value }: Put) => {
        values[key] = value
        return key
      },
      snapshot: () => values,
      restore: (state: Record<number, string>) => {
        values = state
      },
    },
  })
  await node.propose({ key: 0, value: '' })
  return {
    leader: async (): Promise<number> => node.leader ?? 0,
    async run(callers: number, seconds: number, bytes: number): Promise<Rate> {
      const value = 'x'.repeat(bytes)
      return rateOf(callers, await drive(callers, seconds, async (key) => void (await node.propose({ key, value }))))
    },
  }
}
