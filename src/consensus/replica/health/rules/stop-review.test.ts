// @module-tag search
import { expect, test } from 'vitest'
import { amount, seeds } from '../../../../../lab/support/base/extent.ts'
import { type NodeId, Prng, parseNodeId } from '../../../../base/index.ts'
import { reviewStop, type StopFacts, stampOf } from './stop-review.ts'

const SEEDS = amount(100, 3_000)

type Advice = ReturnType<typeof reviewStop>

const id = (value: number): NodeId => parseNodeId(value)

/** Node 1 is told to stop. @param others what nodes 2, 3, … answered; undefined: it does not answer */
function adviceFor(
  others: readonly (Partial<StopFacts> | undefined)[],
  { connected = others.length, isPatient = false, self = 1 } = {},
): Advice {
  const voters = [1, ...others.map((_, at) => at + 2)].map(id)
  const reports = others.flatMap((stop, at) => {
    if (stop === undefined) return []
    return [
      [
        id(at + 2),
        { stop: { wish: 'stays' as const, askedMs: 0, heard: [[id(self), 7]] as const, behind: [], ...stop } },
      ] as const,
    ]
  })
  return reviewStop({
    self: id(self),
    askedMs: 7,
    voters,
    hasQuorum: (holds) => voters.filter(holds).length > voters.length / 2,
    isConnected: (node) => node <= connected + 1,
    reports: new Map(reports),
    isPatient,
  })
}

const stays = {}
const asks = { wish: 'asks' as const }
const leaves = { wish: 'leaves' as const }

test.each<[string, Advice, Advice]>([
  ['the others are a majority', adviceFor([stays, stays]), 'safe'],
  ['one of two others is away', adviceFor([stays, undefined], { connected: 1 }), 'wait'],
  ['one of two others stops already', adviceFor([stays, leaves]), 'wait'],
  ['another one was told later', adviceFor([{ ...asks, askedMs: 8 }, stays]), 'safe'],
  ['another one was told before', adviceFor([{ ...asks, askedMs: 6 }, stays]), 'wait'],
  ['one of two others is still catching up', adviceFor([{ behind: [id(3)] }, stays]), 'wait'],
  ['two of four others are away', adviceFor([stays, stays, undefined, undefined], { connected: 2 }), 'wait'],
  ['one of four others is away', adviceFor([stays, stays, stays, undefined], { connected: 3 }), 'safe'],
  ['the whole fleet is being stopped', adviceFor([leaves, leaves]), 'pointless'],
  ['there is no majority with it either', adviceFor([undefined, undefined], { connected: 0 }), 'pointless'],
  ['it is alone', adviceFor([]), 'pointless'],
  ['its wish has not arrived at the others', adviceFor([{ heard: [] }, { heard: [] }]), 'wait'],
  ['the others do not answer in time', adviceFor([undefined, undefined], { isPatient: true }), 'pointless'],
  ['it has no vote', adviceFor([stays, undefined], { self: 9 }), 'safe'],
])('a member that is told to stop, when %s', (_, found, expected) => {
  expect(found).toBe(expected)
})

/** A member in a fleet whose messages take their time. */
interface Member {
  readonly id: NodeId
  readonly reports: Map<NodeId, { readonly stop: StopFacts }>
  wish: StopFacts['wish']
  askedMs: number
  isRunning: boolean
}

/** Members are told to stop at random, leave when they may, and come back later. */
class StoppingFleet {
  readonly members: readonly Member[]
  readonly #random: Prng
  #asks = 0
  /** Messages that are under way, by sender and receiver, in order. */
  readonly #lines = new Map<string, { from: Member; to: Member; stop: StopFacts }[]>()

  constructor(size: number, seed: number) {
    this.#random = new Prng(seed)
    this.members = Array.from({ length: size }, (_, at) => ({
      id: id(at + 1),
      reports: new Map(),
      wish: 'stays',
      askedMs: 0,
      isRunning: true,
    }))
  }

  step(mayAsk: boolean): void {
    const lines = [...this.#lines.values()].filter((line) => line.length > 0)
    const away = this.members.filter(({ isRunning }) => !isRunning)
    const leaving = this.members.filter(({ isRunning, wish }) => isRunning && wish === 'leaves')
    const staying = this.members.filter(({ isRunning, wish }) => isRunning && wish === 'stays')
    if (lines.length > 0 && this.#random.chance(0.7)) this.#deliver(this.#random.pick(lines))
    else if (leaving.length > 0 && this.#random.chance(0.5)) this.#end(this.#random.pick(leaving))
    else if (away.length > 0 && this.#random.chance(0.3)) this.#start(this.#random.pick(away))
    // One member is never told to stop, so it is no stop of the whole fleet.
    else if (mayAsk && staying.length > 1 && this.#random.chance(0.3)) this.#ask(this.#random.pick(staying))
  }

  #ask(member: Member): void {
    // No two clocks agree.
    member.askedMs = stampOf(++this.#asks + this.#random.below(5), heardBy(member))
    this.#tell(member, 'asks')
  }

  #deliver(line: { from: Member; to: Member; stop: StopFacts }[]): void {
    const { from, to, stop } = line.shift()!
    const isNews = (to.reports.get(from.id)?.stop.wish ?? 'stays') !== stop.wish
    to.reports.set(from.id, { stop })
    if (isNews) this.#tell(to, to.wish)
    this.#review(to)
  }

  /** A member reports to all others that run. */
  #tell(member: Member, wish: StopFacts['wish']): void {
    member.wish = wish
    for (const to of this.members) {
      if (to === member || !to.isRunning) continue
      const key = `${member.id} to ${to.id}`
      const line = this.#lines.get(key) ?? []
      this.#lines.set(key, line)
      line.push({ from: member, to, stop: { wish, askedMs: member.askedMs, heard: heardBy(member), behind: [] } })
    }
  }

  #review(member: Member): void {
    if (member.wish !== 'asks') return
    const voters = this.members.map((each) => each.id)
    const advice = reviewStop({
      self: member.id,
      askedMs: member.askedMs,
      voters,
      hasQuorum: (holds) => voters.filter(holds).length > voters.length / 2,
      isConnected: (node) => this.members.find((each) => each.id === node)!.isRunning,
      reports: member.reports,
      isPatient: false,
    })
    if (advice === 'wait') return
    this.#tell(member, 'leaves')
    const remaining = this.members.filter(({ isRunning, wish }) => isRunning && wish !== 'leaves').length
    expect(remaining, `when node ${member.id} leaves (${advice})`).toBeGreaterThan(this.members.length / 2)
  }

  #end(member: Member): void {
    member.isRunning = false
    member.reports.clear()
    for (const [key, line] of this.#lines) if (key.split(' to ').includes(String(member.id))) line.length = 0
  }

  #start(member: Member): void {
    member.isRunning = true
    this.#tell(member, 'stays')
    for (const other of this.members) {
      if (!other.isRunning || other === member) continue
      // What it reported in its last run is too old by now.
      other.reports.delete(member.id)
      this.#tell(other, other.wish)
    }
  }
}

function heardBy({ reports }: Member): StopFacts['heard'] {
  return [...reports].filter(([, { stop }]) => stop.wish !== 'stays').map(([node, { stop }]) => [node, stop.askedMs])
}

test.each([3, 5])('of %i members that are told to stop at any moment, a majority always goes on', (size) => {
  for (const seed of seeds(SEEDS)) {
    const fleet = new StoppingFleet(size, seed)
    for (let step = 0; step < 200; step++) fleet.step(true)
    for (let step = 0; step < 500; step++) fleet.step(false)
    expect(fleet.members.map(({ wish }) => wish).join(), `seed ${seed}: all have left and come back`).toMatch(
      /^(stays,?)+$/,
    )
  }
})
