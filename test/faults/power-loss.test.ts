// @module-tag search
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { amount } from '../../lab/support/base/extent.ts'
import { SHUTDOWN } from '../../scripts/lib/kernel.ts'
import { Decisions } from '../support/decisions.support.ts'
import { Fleet } from '../support/fleet.support.ts'
import { until } from '../support/waiting.support.ts'

// A machine that loses its power keeps what was synced, and nothing else. An ext4 file system in a file can be made to
// do the same: the ioctl EXT4_IOC_SHUTDOWN with NOLOGFLUSH stops it at once and throws away what only memory holds.
const IMAGE_BYTES = '160M'

/** A file system of its own, on which everything that was not synced can be lost. */
class PowerLossDisk {
  #image: string
  readonly #mountPoint: string

  constructor(directory: string, name: string, mountPoint: string) {
    this.#image = join(directory, `${name}.img`)
    this.#mountPoint = mountPoint
    mkdirSync(mountPoint, { recursive: true })
    command('truncate', '-s', IMAGE_BYTES, this.#image)
    command('mkfs.ext4', '-q', '-m', '0', this.#image)
    this.#mount()
  }

  #mount(): void {
    command('mount', '-o', 'loop', this.#image, this.#mountPoint)
  }

  /**
   * The power is back: what reached the medium is there. It is mounted from a copy, since other tests run in namespaces
   * of their own. One that was made meanwhile still has the dead file system, and a test that mounts that image again
   * gets the same one.
   */
  comeBack(): void {
    this.unmount()
    const dead = this.#image
    this.#image = `${dead}+`
    copyFileSync(dead, this.#image)
    rmSync(dead)
    this.#mount()
  }

  /** Everything that is not on the medium is gone; processes that use the disk get errors from now on. */
  losePower(): void {
    command('perl', '-e', SHUTDOWN, this.#mountPoint)
  }

  unmount(): void {
    spawnSync('umount', [this.#mountPoint])
  }
}

const ROUNDS = amount(1, 3)

test('a power loss takes away what was not synced: these tests can fail', { tags: ['loop-devices'] }, async () => {
  const fleet = await Fleet.prepare({ size: 1 })
  const disk = new PowerLossDisk(fleet.directory, 'control', join(fleet.directory, 'control'))
  onTestFinished(() => disk.unmount())
  writeFileSync(join(fleet.directory, 'control', 'not-synced'), 'gone')
  const stranger = spawn('sh', ['-c', 'exec unshare -m sh -c "echo it is there; exec sleep 60"'])
  onTestFinished(() => void stranger.kill())
  await once(stranger.stdout, 'data')
  disk.losePower()
  disk.comeBack()
  expect(readdirSync(join(fleet.directory, 'control'))).not.toContain('not-synced')
})

test('P3: every answer still holds after all three coordinators lost their power at once under load', {
  tags: ['loop-devices'],
}, async () => {
  const fleet = await Fleet.prepare()
  const disks = fleet.ids.map((id) => new PowerLossDisk(fleet.directory, `disk-${id}`, fleet.dataOf(id)))
  onTestFinished(async () => {
    await fleet.kill(...fleet.running)
    for (const disk of disks) disk.unmount()
  })
  fleet.startAll()
  const port = fleet.port()
  const decisions = new Decisions(fleet)
  decisions.start(port, 64)
  for (let round = 1; round <= ROUNDS; round++) {
    const before = decisions.committed.length
    await until('decisions flow', () => decisions.committed.length > before + 300)
    for (const disk of disks) disk.losePower()
    // The coordinators meet a dead disk and stop by themselves, or are gone with the machine.
    await fleet.kill(...fleet.running)
    for (const disk of disks) disk.comeBack()
    fleet.startAll()
    await fleet.leader()
  }
  await decisions.stop()
  await decisions.holdAtLeader(port)
  expect(decisions.committed.length).toBeGreaterThan(300 * ROUNDS)
})

test('P3: a follower that lost its power between two others comes back with all that it acknowledged', {
  tags: ['slow', 'loop-devices'],
}, async () => {
  const fleet = await Fleet.prepare()
  const { node: leader, victim, disk } = await withOneDisk(fleet)
  const port = fleet.port()
  const decisions = new Decisions(fleet)
  decisions.start(port, 64)
  await until('decisions flow', () => decisions.committed.length > 300)
  disk.losePower()
  if (fleet.running.includes(victim)) await fleet.kill(victim)
  disk.comeBack()
  fleet.start(victim)
  await decisions.stop()
  // With the old leader dead, the node that lost its power must carry what was decided.
  await fleet.whole()
  await fleet.kill(leader)
  await fleet.leader(leader)
  await decisions.holdAtLeader(port)
})

async function withOneDisk(fleet: Fleet): Promise<{ node: number; victim: number; disk: PowerLossDisk }> {
  const victim = 3
  const disk = new PowerLossDisk(fleet.directory, `disk-${victim}`, fleet.dataOf(victim))
  onTestFinished(async () => {
    await fleet.kill(...fleet.running)
    disk.unmount()
  })
  fleet.startAll()
  const { node } = await fleet.leader()
  if (node !== victim) return { node, victim, disk }
  await fleet.kill(victim)
  const next = await fleet.leader(victim)
  fleet.start(victim)
  await fleet.whole()
  return { node: next.node, victim, disk }
}

function command(program: string, ...args: readonly string[]): void {
  const { status, stderr, error } = spawnSync(program, args, { encoding: 'utf8' })
  if (status !== 0) throw new Error(`${program} ${args.join(' ')}: ${error?.message ?? stderr.trim()}`)
}
