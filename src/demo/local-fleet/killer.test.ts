import { expect, test } from 'vitest'
import { Killer, type Victim } from './killer.ts'

class NotingVictim implements Victim {
  readonly name = 'store'
  readonly calls: string[] = []
  isRunning = true

  async kill(): Promise<void> {
    this.calls.push('kill')
    this.isRunning = false
  }

  start(): void {
    this.calls.push('start')
    this.isRunning = true
  }

  async answering(): Promise<void> {
    this.calls.push('answering')
  }
}

test('turns never overlap, and stop lets the present one end but begins no other', async () => {
  const victim = new NotingVictim()
  const killer = new Killer({ victims: [victim] })
  const turn = async (): Promise<void> => {
    await killer.bounce(victim, 20)
    await killer.until(() => false)
  }
  killer.every(1, turn)
  killer.repeat(() => 1, turn)
  await expect.poll(() => victim.calls).toContain('kill')
  await killer.stop()
  expect(victim.calls).toEqual(['kill', 'start', 'answering'])
})

test('stop starts a victim whose time to restart has not come', async () => {
  const victim = new NotingVictim()
  const faults: string[] = []
  const killer = new Killer({ victims: [victim], onFault: (fault, { name }) => faults.push(`${fault} ${name}`) })
  await killer.kill(victim)
  killer.startLater(victim, 3_600_000, () => {})
  await killer.stop()
  expect(victim.isRunning).toBe(true)
  expect(faults).toEqual(['kill store', 'start store'])
})

test('a victim that does not start again ends the killing, and the error names it', async () => {
  const victim = Object.assign(new NotingVictim(), { start: () => Promise.reject(new Error('its port is taken')) })
  const failed = Promise.withResolvers<Error>()
  const killer = new Killer({ victims: [victim], onFailure: failed.resolve })
  killer.startLater(victim, 0, () => {})
  expect((await failed.promise).message).toBe('could not restart store: its port is taken')
  expect(killer.isStopped).toBe(true)
  await expect(killer.stop()).rejects.toBe(await failed.promise)
})
