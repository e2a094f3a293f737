// @module-tag search
import { expect, test } from 'vitest'
import { amount, seeds } from '../../../../lab/support/base/extent.ts'
import { Prng } from '../../../base/index.ts'
import { decodeEntry } from './entry.ts'
import { type DueEntry, Proposals } from './proposals.ts'

const command = (text: string) => ({ command: Buffer.from(text), text })

function takeAll(proposals: Proposals<ReturnType<typeof command>>): { number: number; what: string; term: number }[] {
  const taken: { number: number; what: string; term: number }[] = []
  for (let due = proposals.take(); due !== undefined; due = proposals.take()) {
    const { kind, term, command: bytes } = decodeEntry(due.bytes)
    taken.push({ number: due.number, what: kind === 'marker' ? 'marker' : bytes.toString(), term })
  }
  return taken
}

test('commands wait for a route, and go out in their order', () => {
  const proposals = new Proposals<ReturnType<typeof command>>(7)
  proposals.add(command('a'))
  expect(takeAll(proposals)).toEqual([])
  proposals.begin(3)
  proposals.add(command('b'))
  expect(takeAll(proposals)).toEqual([
    { number: 1, what: 'a', term: 3 },
    { number: 2, what: 'b', term: 3 },
  ])
  expect(proposals.applied(1)?.text).toBe('a')
})

test('on a new route, what the old one may have brought into the log waits for a marker', () => {
  const proposals = new Proposals<ReturnType<typeof command>>(7)
  proposals.begin(1)
  proposals.add(command('a'))
  takeAll(proposals)
  proposals.end()
  proposals.add(command('b'))
  proposals.begin(2)
  expect(takeAll(proposals).map(({ what }) => what)).toEqual(['marker', 'b'])
  expect(proposals.applied(2)).toBeUndefined()
  expect(takeAll(proposals)).toEqual([{ number: 4, what: 'a', term: 2 }])
})

test('a late refusal of an old entry does not send its command twice', () => {
  const proposals = new Proposals<ReturnType<typeof command>>(7)
  proposals.begin(1)
  proposals.add(command('a'))
  takeAll(proposals)
  proposals.begin(2)
  takeAll(proposals)
  proposals.applied(2)
  expect(takeAll(proposals).map(({ what }) => what)).toEqual(['a'])
  proposals.refused(1)
  expect(takeAll(proposals)).toEqual([])
})

test('a command that is given up is never sent again, and says whether it may be in the log', () => {
  const proposals = new Proposals<ReturnType<typeof command>>(7)
  const [a, b] = [command('a'), command('b')]
  proposals.add(a)
  expect(proposals.giveUp(a)).toBe(true)
  proposals.begin(1)
  proposals.add(b)
  expect(takeAll(proposals).map(({ what }) => what)).toEqual(['b'])
  expect(proposals.giveUp(b)).toBe(false)
  expect(proposals.applied(1)).toBeUndefined()
})

/**
 * One node with commands, and the logs of three leaders: messages are late or lost, connections break, leaders change
 * and come back, and each new leader has the committed entries and any part of the others.
 */
class World {
  readonly proposals = new Proposals<ReturnType<typeof command>>(7)
  readonly applied: string[] = []
  readonly #prng: Prng
  #log: { readonly term: number; readonly bytes: Buffer }[] = []
  #committed = 0
  #seen = 0
  #term = 1
  #leader = 0
  /** What is on its way to each leader. */
  readonly #connections: DueEntry[][] = [[], [], []]
  /** The same over connections that this node has given up. The leader may still read them. */
  readonly #oldConnections: DueEntry[][] = [[], [], []]
  /** Refusals on their way back. */
  #refusals: number[] = []

  constructor(seed: number) {
    this.#prng = new Prng(seed)
    this.proposals.begin(this.#term)
  }

  step(): void {
    const steps = [this.#send, this.#send, this.#deliver, this.#deliver, this.#deliver, this.#commit, this.#apply]
    const rare = [this.#elect, this.#disconnect, this.#connect, this.#connect, this.#refuse]
    const isRare = this.#prng.below(8) === 0
    const from = isRare ? rare : steps
    from[this.#prng.below(from.length)]!.call(this)
  }

  /** Everything arrives. */
  settle(): void {
    this.#connect()
    for (let round = 0; round < 20; round++) {
      this.#refuse()
      for (let due = this.proposals.take(); due !== undefined; due = this.proposals.take()) this.#connection.push(due)
      while (this.#connection.length > 0) this.#deliver()
      this.#committed = this.#log.length
      while (this.#seen < this.#committed) this.#apply()
    }
  }

  get #connection(): DueEntry[] {
    return this.#connections[this.#leader]!
  }

  #send(): void {
    const due = this.proposals.take()
    if (due !== undefined) this.#connection.push(due)
  }

  #deliver(): void {
    const isOld = this.#prng.below(2) === 0 && this.#oldConnections[this.#leader]!.length > 0
    const due = (isOld ? this.#oldConnections : this.#connections)[this.#leader]!.shift()
    if (due === undefined) return
    const { bytes, number } = due
    const isOfTerm = decodeEntry(bytes).term === this.#term
    // The leader checks the term, but it may change before the entry is appended.
    if (isOfTerm ? this.#prng.below(10) > 0 : this.#prng.below(3) === 0) this.#log.push({ term: this.#term, bytes })
    else this.#refusals.push(number)
  }

  #commit(): void {
    this.#committed += this.#prng.below(this.#log.length - this.#committed + 1)
  }

  #apply(): void {
    if (this.#seen === this.#committed) return
    const { term, bytes } = this.#log[this.#seen++]!
    const entry = decodeEntry(bytes)
    if (entry.term !== term) return
    if (entry.kind === 'command') this.applied.push(entry.command.toString())
    this.proposals.applied(entry.number)
  }

  #elect(): void {
    this.#disconnect()
    this.#log = this.#log.slice(0, this.#committed + this.#prng.below(this.#log.length - this.#committed + 1))
    this.#term += 1 + this.#prng.below(2)
    this.#leader = this.#prng.below(3)
  }

  #disconnect(): void {
    this.proposals.end()
    this.#oldConnections[this.#leader]!.push(...this.#connection.splice(0))
  }

  /** A leader closes the old connections of a node when it accepts a new one. */
  #connect(): void {
    this.#disconnect()
    this.#oldConnections[this.#leader] = []
    this.proposals.begin(this.#term)
  }

  #refuse(): void {
    for (const number of this.#refusals.splice(0)) this.proposals.refused(number)
  }
}

test('whatever is late, lost or refused, every command takes effect exactly once', () => {
  const worlds = amount(300, 20_000)
  for (const seed of seeds(worlds)) {
    const world = new World(seed)
    const texts = Array.from({ length: 12 }, (_, at) => `${at}`)
    for (const text of texts) {
      world.proposals.add(command(text))
      for (let step = 0; step < 12; step++) world.step()
    }
    world.settle()
    expect(
      world.applied.toSorted((a, b) => Number(a) - Number(b)),
      `seed ${seed}`,
    ).toEqual(texts)
  }
})
