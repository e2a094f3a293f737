// @module-tag search
// @module-tag slow
import { expect, test } from 'vitest'
import { amount } from '../../lab/support/base/extent.ts'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { Decisions } from '../support/decisions.support.ts'
import { Fleet } from '../support/fleet.support.ts'
import { until } from '../support/waiting.support.ts'

const ROUNDS = amount(1, 3)

test('a planned restart of each node in turn under load loses no request', async () => {
  const fleet = await Fleet.start()
  const decisions = new Decisions(fleet)
  const port = fleet.port()
  decisions.start(port, 20)
  let handedOver = 0
  for (let round = 0; round < ROUNDS; round++) {
    const left = new Set(fleet.ids)
    while (left.size > 0) {
      await fleet.whole()
      const { node: leader } = await fleet.leader()
      // The leader goes first: in a fixed order the leadership may move to a node that has had its turn.
      const id = left.size === fleet.ids.length ? leader : Math.min(...left)
      left.delete(id)
      if (leader === id) handedOver++
      expect(await fleet.end(id, 'SIGTERM')).toEqual({ code: 0, signal: null })
      fleet.start(id)
    }
  }
  await fleet.whole()
  await until('there are enough decisions', () => decisions.answers.size > 200)
  await decisions.stop()
  const unanswered = [...decisions.answers.values()].filter(
    (reply) => reply.kind === 'refused' || !['committed', 'aborted'].includes(reply.outcome.kind),
  )
  expect(unanswered).toEqual([])
  expect(decisions.committed.length).toBeGreaterThan(100)
  expect(handedOver, 'leaders were among those that were stopped').toBeGreaterThan(0)
  await decisions.holdAtLeader(port)

  await Promise.all(fleet.ids.map((id) => fleet.end(id, 'SIGTERM')))
  expect(fleet.logs(), 'told to stop together, they do not wait for each other').not.toContain('still not a majority')
})

test('a coordinator that is told to stop goes on until the others are a majority without it', async () => {
  const [port = 0] = await freePorts(1)
  const fleet = await Fleet.prepare()
  fleet.rewrite(2, { metrics: { listen: `127.0.0.1:${port}` }, stop: { waitMs: 3_600_000 } })
  fleet.startAll()
  await fleet.whole()
  await fleet.kill(1)
  const ended = fleet.end(2, 'SIGTERM')
  await until('it says that it waits', () => fleet.logOf(2).includes('the others are not a majority without this'))
  const ready = await fetch(`http://127.0.0.1:${port}/readyz`)
  expect({ code: ready.status, text: await ready.text() }).toMatchObject({
    code: 503,
    text: expect.stringContaining('[-] draining: shutdown was requested'),
  })
  const decisions = new Decisions(fleet)
  expect((await decisions.decide(fleet.port(), 60_000)).kind).toBe('outcome')
  expect(fleet.running).toEqual([2, 3])
  fleet.start(1)
  expect(await ended).toEqual({ code: 0, signal: null })
  expect(fleet.running).toEqual([1, 3])

  const urgent = fleet.end(3, 'SIGTERM')
  await until('it says that it waits', () => fleet.logOf(3).includes('the others are not a majority without this'))
  fleet.end(3, 'SIGTERM')
  expect(await urgent).toEqual({ code: 0, signal: null })
})
