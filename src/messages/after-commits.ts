import { type Clock, sleep } from '../base/index.ts'
import type { Resource } from '../resources/index.ts'
import type { Publish } from './publisher.ts'

/** The pauses double, so it gives up after about eight seconds. The publisher then warns, and tries again. */
const PAUSE_MS_MAX = 4_096

/**
 * Publishes when the branches that are now prepared in these databases have ended. A message is visible only after all branches of its
 * transaction were prepared. So by then they have committed, in whichever order the coordinators ended them (S17).
 */
export function afterCommits(databases: readonly Resource<unknown>[], clock: Clock, publish: Publish): Publish {
  const ended = async ({ name, inDoubt }: Resource<unknown>): Promise<void> => {
    let left = await inDoubt.list()
    const awaited = new Set(left.map(({ gid }) => gid))
    for (let pauseMs = 1; left[0] !== undefined; pauseMs *= 2) {
      if (pauseMs > PAUSE_MS_MAX) throw new Error(`the branch ${left[0].gid} is still prepared in "${name}"`)
      await sleep(clock, pauseMs)
      left = (await inDoubt.list()).filter(({ gid }) => awaited.has(gid))
    }
  }
  return async (messages) => {
    await Promise.all(databases.map(ended))
    return publish(messages)
  }
}
