import type { Database } from './database.support.ts'
import type { Actor } from './schedule.support.ts'

/** Two transactions, and two databases with one row each, whose value is 0. The commit in `b` may be late. */
export interface Cast {
  readonly t1: Actor
  readonly t2: Actor
  readonly a: Database
  readonly b: Database
}

export interface Scenario {
  readonly anomaly: string
  steps(cast: Cast): Promise<void>
  /** Asked only if neither transaction was a victim. @param final the values in `a` and `b` at the end */
  hasOccurred(cast: Cast, final: readonly number[]): boolean
}

const saw = ({ reads }: Actor, ...values: number[]): boolean => reads.join() === values.join()

/** `t2` reads both rows after the commit of `t1`, or between its writes. */
function partialReads(anomaly: string, order: readonly ('a' | 'b')[]): Scenario[] {
  const readBoth = async (cast: Cast): Promise<void> => {
    for (const name of order) await cast.t2.read(cast[name])
  }
  const hasOccurred = ({ t2 }: Cast): boolean => saw(t2, ...order.map((name) => (name === 'a' ? 1 : 0)))
  const afterCommit = async (cast: Cast): Promise<void> => {
    const { t1, t2, a, b } = cast
    await t1.write(a, 1)
    await t1.write(b, 1)
    await t1.commit()
    await readBoth(cast)
    await t2.commit()
  }
  const betweenWrites = async (cast: Cast): Promise<void> => {
    const { t1, t2, a, b } = cast
    await t1.write(a, 1)
    await readBoth(cast)
    await t1.write(b, 1)
    await t1.commit()
    await t2.commit()
  }
  return [afterCommit, betweenWrites].map((steps) => ({ anomaly, steps, hasOccurred }))
}

/** `t1` looks at `a` before `t2` changes both databases, and at `b` afterwards. */
function readSkew(anomaly: string, look: 'read' | 'count', change: Change): Scenario {
  return {
    anomaly,
    async steps({ t1, t2, a, b }) {
      await t1[look](a)
      await change(t2, a)
      await change(t2, b)
      await t2.commit()
      await t1[look](b)
      await t1.commit()
    },
    hasOccurred: ({ t1 }) => saw(t1, 0, 1),
  }
}

/** Each transaction changes the database at which the other one looked. */
function writeSkew(anomaly: string, look: 'read' | 'count', change: Change): Scenario {
  return {
    anomaly,
    async steps({ t1, t2, a, b }) {
      await t1[look](a)
      await t2[look](b)
      await change(t1, b)
      await change(t2, a)
      await t1.commit()
      await t2.commit()
    },
    hasOccurred: ({ t1, t2 }) => saw(t1, 0) && saw(t2, 0),
  }
}

/** `t2` reads values of `t1` that are never committed. */
function dirtyRead(anomaly: string, end: (cast: Cast) => Promise<void>): Scenario {
  return {
    anomaly,
    async steps(cast) {
      const { t1, t2, a, b } = cast
      await t1.write(a, 1)
      await t1.write(b, 1)
      await t2.read(a)
      await t2.read(b)
      await end(cast)
      await t2.commit()
    },
    hasOccurred: ({ t2 }) => t2.reads.includes(1),
  }
}

type Change = (actor: Actor, database: Database) => Promise<void>
const update: Change = (actor, database) => actor.write(database, 1)
const insert: Change = (actor, database) => actor.insert(database)

export const SCENARIOS: readonly Scenario[] = [
  {
    anomaly: 'G0',
    async steps({ t1, t2, a, b }) {
      await t1.write(a, 1)
      await t2.write(b, 2)
      await t1.write(b, 1)
      await t2.write(a, 2)
      await t1.commit()
      await t2.commit()
    },
    hasOccurred: (_cast, [x, y]) => x !== y,
  },
  dirtyRead('G1a', ({ t1 }) => t1.rollBack()),
  dirtyRead('G1b', async ({ t1, a, b }) => {
    await t1.write(a, 2)
    await t1.write(b, 2)
    await t1.commit()
  }),
  {
    anomaly: 'G1c',
    async steps({ t1, t2, a, b }) {
      await t1.write(a, 1)
      await t2.write(b, 2)
      await t1.read(b)
      await t1.commit()
      await t2.read(a)
      await t2.commit()
    },
    hasOccurred: ({ t1, t2 }) => saw(t1, 2) && saw(t2, 1),
  },
  ...partialReads('OTV', ['a', 'b']),
  ...partialReads('fractured read', ['b', 'a']),
  readSkew('PMP', 'count', insert),
  {
    anomaly: 'P4',
    async steps({ t1, t2, a, b }) {
      for (const database of [a, b]) for (const actor of [t1, t2]) await actor.read(database)
      for (const actor of [t1, t2]) {
        await actor.write(a, () => actor.reads[0]! + 1)
        await actor.commit()
      }
    },
    hasOccurred: (_cast, [x]) => x !== 2,
  },
  readSkew('G-single', 'read', update),
  writeSkew('G2-item', 'read', update),
  writeSkew('G2', 'count', insert),
]
