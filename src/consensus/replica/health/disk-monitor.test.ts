import { expect, test } from 'vitest'
import { DiskMonitor } from './disk-monitor.ts'

let ageMs = 0
const watch = (): DiskMonitor => new DiskMonitor({ tickMs: 10, patienceTicks: 60, oldestWriteMs: () => ageMs })

test('a write that hangs for the whole limit is reported, and again only after the same time', () => {
  const disk = watch()
  const noticed: number[] = []
  for (let tick = 1; tick <= 130; tick++) {
    ageMs = tick * 10
    if (disk.tick(1)) noticed.push(tick)
  }
  expect(noticed).toEqual([60, 120])
})

test('a busy disk whose writes finish does not count as hanging', () => {
  const disk = watch()
  for (let tick = 0; tick < 500; tick++) {
    ageMs = 30 + (tick % 5) * 10
    expect(disk.tick(1)).toBe(false)
  }
})

test('a long pause of the process does not count as a hanging disk', () => {
  const disk = watch()
  ageMs = 60_000
  for (let tick = 0; tick < 12; tick++) expect(disk.tick(5)).toBe(tick === 11)
  ageMs = 0
  expect(disk.tick(100)).toBe(false)
})
