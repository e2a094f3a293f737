import { expect, onTestFinished, test } from 'vitest'
import { armFailpoints } from './hit.ts'
import { type SeamPoints, withPoints } from './with-points.ts'

class Store {
  readonly #story: string[]

  constructor(story: string[]) {
    this.#story = story
  }

  write(result: Promise<boolean>): Promise<boolean> {
    this.#story.push('write')
    return result
  }

  flush(done: () => void): void {
    done()
  }
}

const POINTS: SeamPoints<Store> = {
  write: () => ({ before: 'wal.batch.before-write', after: 'wal.batch.durable', isDone: (isWritten) => isWritten }),
  flush: () => ({ callback: () => ({ before: 'wal.batch.durable', after: 'wal.batch.acknowledged' }) }),
}

function armed(): { readonly story: string[]; readonly store: Store } {
  const story: string[] = []
  onTestFinished(armFailpoints(({ name }) => void story.push(name)).disarm)
  return { story, store: withPoints(new Store(story), POINTS) }
}

test('without a handler nothing stands between a seam and its caller', () => {
  const store = new Store([])
  expect(withPoints(store, POINTS)).toBe(store)
})

test('the point after a promise is reached when it is fulfilled, before the caller continues', async () => {
  const { story, store } = armed()
  const result = Promise.resolve(true)
  expect(store.write(result)).toBe(result)
  expect(story).toEqual(['wal.batch.before-write', 'write'])
  await result
  expect(story.at(-1)).toBe('wal.batch.durable')
})

test('a call that fails or is refused does not reach the point after it', async () => {
  const { story, store } = armed()
  await expect(store.write(Promise.reject(new Error('EIO')))).rejects.toThrow('EIO')
  await store.write(Promise.resolve(false))
  expect(story).not.toContain('wal.batch.durable')
})

test('a callback runs between its points', () => {
  const { story, store } = armed()
  store.flush(() => story.push('callback'))
  expect(story).toEqual(['wal.batch.durable', 'callback', 'wal.batch.acknowledged'])
})
