// A fleet follows docs/operating/upgrade.md while applications of both releases use it.
import { expect, test } from 'vitest'
import type { Step } from './application.support.ts'
import { ApplicationProcess, type StalledTransaction } from './application-process.support.ts'
import { Bookings } from './bookings.support.ts'
import { MixedFleet } from './mixed-fleet.support.ts'
import type { Release } from './releases.support.ts'

/** A fleet of the previous release, its databases, and one application of each release. */
async function deploy() {
  const bookings = await Bookings.start()
  const fleet = await MixedFleet.start('previous', bookings)
  const startApplication = (release: Release) => ApplicationProcess.start(release, bookings, fleet.addresses)
  const applications = await Promise.all([startApplication('previous'), startApplication('current')])
  const pause = () => Promise.all(applications.map((application) => application.pause()))

  /** Both applications commit while `leader` leads, and afterwards all ledgers are equal. */
  async function verify(leader: number): Promise<void> {
    await fleet.lead(leader, () => Promise.all(applications.map((application) => application.progress())))
    await pause()
    await fleet.expectEqualLedgers()
    for (const application of applications) application.resume()
  }

  async function restart(node: number, signal: 'SIGTERM' | 'SIGKILL', release: Release): Promise<void> {
    await fleet.stop(node, signal)
    await fleet.start(node, release)
    await verify(node)
  }

  /** Starts one more application, and stalls it in the middle of a commit. */
  async function stall(release: Release, before: Step): Promise<StalledTransaction> {
    return (await startApplication(release)).stallBefore(before)
  }

  return { bookings, fleet, applications, pause, verify, restart, stall }
}

test('a fleet is half upgraded, rolled back and fully upgraded under load, and each release finishes the other’s transactions', {
  tags: ['slow', 'mariadb', 'previous-release'],
}, async () => {
  const { bookings, fleet, applications, pause, verify, restart, stall } = await deploy()
  await verify(3)

  // Upgrade two of the three. Each release installs a snapshot that the other one sends.
  await fleet.stop(1, 'SIGTERM')
  await fleet.startFromSnapshot(1, 'current')
  await verify(3)
  await verify(1)
  await restart(2, 'SIGTERM', 'current')
  await fleet.stop(3, 'SIGKILL')
  await fleet.startFromSnapshot(3, 'previous')
  await verify(3)

  // Roll back, which is allowed until the last coordinator is upgraded. Node 1 is killed while it leads.
  await fleet.lead(1)
  const ofCurrent = await Promise.all([stall('current', 'commit'), stall('current', 'decide')])
  await restart(1, 'SIGKILL', 'previous')
  await restart(2, 'SIGTERM', 'previous')
  await Promise.all(ofCurrent.map(({ abandon }) => abandon()))

  // Upgrade all three. Node 2 is killed while it leads, and node 3 hands the leadership over.
  const ofPrevious = await Promise.all([stall('previous', 'commit'), stall('previous', 'decide')])
  await restart(2, 'SIGKILL', 'current')
  await restart(1, 'SIGTERM', 'current')
  await fleet.lead(3)
  await restart(3, 'SIGTERM', 'current')
  await Promise.all(ofPrevious.map(({ abandon }) => abandon()))

  // The leader is killed, and restarts on what the upgraded fleet has written.
  await restart(3, 'SIGKILL', 'current')

  await pause()
  await bookings.audit()
  for (const asking of applications) {
    for (const { committed } of applications) expect(await asking.outcome(committed[0]!)).toBe('committed')
  }
  expect(await fleet.leader()).toMatchObject({ logId: expect.any(String), transactions: { heuristics: 0 } })
  expect(fleet.errors()).toEqual([])
})
