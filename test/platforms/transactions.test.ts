import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { LONG_TIMEOUT } from '../support/program.support.ts'
import { until } from '../support/waiting.support.ts'
import { PLATFORMS } from './platforms.support.ts'
import { Trips } from './trips.support.ts'

const booked = (...guests: string[]) => ({ seats: guests, rooms: guests, prepared: 0 })

for (const platform of PLATFORMS) {
  describe(platform.name, { tags: platform.tags }, () => {
    test("the tutorial's programs commit in two databases, roll back in both, and recover from a crash", async () => {
      const trips = await Trips.start(platform)
      expect(await trips.node('book.mjs', 'Ann', '1', '101')).toBe('Booked seat 1 and room 101 for Ann.')
      expect(await trips.node('book.mjs', 'Bob', '2', '101')).toBe('Rolled back: Key (room)=(101) already exists.')
      expect(await trips.state()).toEqual(booked('Ann'))

      await trips.crashBeforeCommit(['Bob', '2', '102'])
      expect(await trips.state()).toEqual({ seats: ['Ann', 'Bob'], rooms: ['Ann'], prepared: 1 })
      expect(await trips.node('recover.mjs')).toBe('Branches committed: 1, rolled back: 0.')
      expect(await trips.state()).toEqual(booked('Ann', 'Bob'))
    })

    test('a coordinator that is killed and restarted keeps its decision, and commits the prepared branches', async () => {
      const trips = await Trips.start(platform)
      const address = `127.0.0.1:${(await freePorts(1))[0]}`
      trips.machine.write('concordat.yaml', configuration(address))
      trips.decideWith('new Concordat', `coordinators: '${address}'`)
      const config = ['--config', 'concordat.yaml']

      // With this grace time, it leaves the branches alone however long the application takes.
      const first = await trips.serve([...config, '--grace-ms', '3600000'])
      await first.says(/leader/)
      expect(await trips.node('book.mjs', 'Ann', '1', '101')).toBe('Booked seat 1 and room 101 for Ann.')
      const snapshots = join(trips.machine.project, 'data/1/snapshots')
      await until('there is a snapshot', () => readdirSync(snapshots).some((name) => name.endsWith('.snap')))
      await trips.crashBeforeCommit(['Eve', '4', '104'], first)
      // Wine does not report the exit code of a process that another one has killed.
      await first.ended
      expect(await trips.state()).toEqual({ ...booked('Ann'), prepared: 2 })
      const [gid] = await trips.gids()

      const second = await trips.serve(config)
      await second.says(/leader/)
      await until('no branch is prepared', async () => (await trips.gids()).length === 0)
      expect(await trips.state()).toEqual(booked('Ann', 'Eve'))
      const outcome = await trips.concordat(['outcome', gid!, '--coordinators', address, '--json', ...LONG_TIMEOUT])
      expect(JSON.parse(outcome)).toMatchObject({ kind: 'committed' })
    })

    test('an embedded coordinator commits the branches that its killed predecessor left prepared', async () => {
      const trips = await Trips.start(platform)
      trips.decideWith('await Concordat.embedded', "data: './data', resources: [flights, hotels]")
      await trips.crashBeforeCommit(['Ann', '1', '101'])
      expect(await trips.state()).toEqual({ ...booked(), prepared: 2 })
      // Bob's insert waits for the lock on Ann's room.
      expect(await trips.node('book.mjs', 'Bob', '2', '101')).toBe('Rolled back: Key (room)=(101) already exists.')
      expect(await trips.state()).toEqual(booked('Ann'))
    })
  })
}

function configuration(address: string): string {
  return `
cluster: trips
node: 1
data: data/1
members: [{ id: 1, address: "${address}" }]
resources:
  - { name: flights, kind: postgres, url: "\${FLIGHTS_URL}" }
  - { name: hotels, kind: postgres, url: "\${HOTELS_URL}" }
raft: { segmentBytes: 4194304 }
snapshots: { entries: 2 }
`
}
